package indexapi

import (
	"strings"

	"github.com/vatwork/vatwork/internal/api/storeapi"
)

// Grants is the collection with an object's grants, as storeapi.Grant. Its keys are too long for saved.Set, so no program of any
// release can write one.
const Grants Collection = ".vatwork.grants"

// GrantEntry returns the key of a row's entry, relative to its object.
func GrantEntry(r storeapi.GrantRow) string {
	return Grants.Prefix() + beginString(r.String()) + endOfString
}

// GrantFamily returns the common prefix of the entries of a row's family.
func GrantFamily(r storeapi.GrantRow) string { return Grants.Prefix() + beginString(r.Family()) }

// ParseGrantEntry is the reverse of GrantEntry.
func ParseGrantEntry(entry string) (_ storeapi.GrantRow, ok bool) {
	text, isGrant := strings.CutPrefix(entry, Grants.Prefix()+beginString(""))
	r, ok := storeapi.ParseGrantRow(strings.TrimSuffix(text, endOfString))
	return r, isGrant && ok
}
