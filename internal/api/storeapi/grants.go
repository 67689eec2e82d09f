package storeapi

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// GrantsName is the name under which programs outside the cluster find a node's Grants. It isn't published.
const GrantsName = "saved@grants"

// GrantScheme begins the link of a grant.
const GrantScheme = "vatwork:grant."

// IsGrantLink reports whether a URI, which may be malformed, is the link of a grant.
func IsGrantLink(uri string) bool { return strings.HasPrefix(strings.TrimSpace(uri), GrantScheme) }

// A GrantRow identifies a grant, or a link derived from one, within its object. A grant and its derived links are a family, and
// share the first familyBytes, which are a digest of the grant's name. The rest is zero for the grant, so it sorts first.
type GrantRow [24]byte

const familyBytes = 16

// GrantRowOf returns the row of the grant with a name.
func GrantRowOf(name string) (r GrantRow) {
	sum := sha256.Sum256([]byte(name))
	copy(r[:familyBytes], sum[:])
	return r
}

// ParseGrantRow is the reverse of String.
func ParseGrantRow(text string) (r GrantRow, ok bool) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != len(r) {
		return r, false
	}
	return GrantRow(b), true
}

func (r GrantRow) String() string { return hex.EncodeToString(r[:]) }

// Family returns the prefix of String that all rows of the family have.
func (r GrantRow) Family() string { return hex.EncodeToString(r[:familyBytes]) }

// Root returns the row of the family's grant.
func (r GrantRow) Root() GrantRow {
	clear(r[familyBytes:])
	return r
}

// NewMember returns a random row in the family.
func (r GrantRow) NewMember() GrantRow {
	_, _ = rand.Read(r[familyBytes:]) // It never fails.
	return r
}

// A GrantToken identifies a grant or a derived link in the cluster. Members open a grant with its token, because they may call
// any object anyway. Others also have to prove that they know the link's secret, which the token doesn't reveal.
type GrantToken struct {
	GrantTarget
	Digest [sha256.Size]byte // see Grant
}

// A GrantTarget says where a grant is stored.
type GrantTarget struct {
	Kind   string
	Object [16]byte // see KeyID
	Row    GrantRow
}

// ObjectID returns the result of KeyID for the object.
func (t GrantTarget) ObjectID() string { return string(t.Object[:]) }

// Bytes returns the encoding of t in links. It can't change.
func (t GrantTarget) Bytes() []byte {
	return append(append(t.Object[:], t.Row[:]...), t.Kind...)
}

// ParseGrantTarget is the reverse of Bytes.
func ParseGrantTarget(b []byte) (t GrantTarget, ok bool) {
	b = b[copy(t.Object[:], b):]
	b = b[copy(t.Row[:], b):]
	t.Kind = string(b)
	return t, t.Kind != ""
}

// Bytes returns the encoding of t in calls and tickets.
func (t GrantToken) Bytes() []byte { return append(t.Digest[:], t.GrantTarget.Bytes()...) }

// ParseGrantToken is the reverse of Bytes.
func ParseGrantToken(b []byte) (t GrantToken, err error) {
	target, ok := ParseGrantTarget(b[copy(t.Digest[:], b):])
	if !ok {
		return t, Refuse(InvalidArgument, "%d bytes are no token of a grant", len(b))
	}
	t.GrantTarget = target
	return t, nil
}
