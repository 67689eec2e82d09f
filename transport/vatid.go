package transport

import (
	"crypto/ed25519"
	"strings"

	"github.com/vatwork/vatwork/internal/base/vatid"
)

// MaxNameBytes, which is 64, limits a vat's name, in a plain ID or in Hello.Name.
const MaxNameBytes = vatid.MaxNameBytes

// A VatID identifies a vat: "ed25519:" and the 64 lower-case hex digits of its public key, or
// "plain:" and a name. Each identity has one spelling, so VatIDs can be compared with ==. A plain id
// never equals the id of a key.
//
// The zero VatID stands for no vat. All VatIDs from this package are well-formed. Use [ParseVatID]
// for text from elsewhere.
type VatID string

// ParseVatID checks that s is a VatID. It refuses upper-case digits, because one vat would then
// have two ids.
func ParseVatID(s string) (VatID, error) {
	if err := vatid.Check(s); err != nil {
		return "", err
	}
	return VatID(s), nil
}

// KeyVatID returns the ID of the vat with the given public key.
func KeyVatID(key ed25519.PublicKey) VatID { return VatID(vatid.OfKey(key)) }

// PublicKey returns the key that id stands for, and false for a plain or malformed id. The caller owns it.
func (id VatID) PublicKey() (ed25519.PublicKey, bool) { return vatid.Key(string(id)) }

// IsPlain reports whether id is an unauthenticated name rather than a key.
func (id VatID) IsPlain() bool {
	return strings.HasPrefix(string(id), vatid.PlainPrefix)
}

// Short returns the first 8 digits of the key, or the plain name, for logs. Two vats can have the
// same short name.
func (id VatID) Short() string {
	if digits, ok := strings.CutPrefix(string(id), vatid.KeyPrefix); ok {
		return digits[:min(8, len(digits))]
	}
	return strings.TrimPrefix(string(id), vatid.PlainPrefix)
}
