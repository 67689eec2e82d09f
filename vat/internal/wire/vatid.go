package wire

import (
	"crypto/ed25519"
	"hash/maphash"
	"strings"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/base/vatid"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A knownID is a valid vat id with its form on the wire. It is never changed.
type knownID struct {
	id      rpc.VatID
	isPlain bool
	content string // the name of a plain vat, or a key
}

// A handoff converts and validates three ids in each direction, and they belong to a few vats. These caches are indexed by
// a hash, and a new entry replaces the old one.
var (
	knownByID, knownByContent [1024]atomic.Pointer[knownID]
	knownSeed                 = maphash.MakeSeed()
)

// vatID reads or writes the VatId that pointer i of o leads to: the name of a plain vat, or a key.
func (x *coder) vatID(o object, i int, id *rpc.VatID, role string) {
	to := x.child(o, i, 1, 1)
	var known knownID
	if x.writes {
		known = *encodeID(*id, role)
	}
	x.either(to, 0, &known.isPlain, role)
	switch {
	case x.writes && known.isPlain:
		x.text(to, 0, &known.content)
	case x.writes:
		x.addNumbers(to, 0, known.content, len(known.content), byteList)
	case known.isPlain:
		*id = decodeID(x.textBytes(to, 0), true, role)
	default:
		*id = decodeID(x.bytes(to, 0, byteList), false, role)
	}
}

func encodeID(id rpc.VatID, role string) *knownID {
	slot := &knownByID[maphash.String(knownSeed, string(id))%uint64(len(knownByID))]
	known := slot.Load()
	if known == nil || known.id != id {
		name, isPlain := strings.CutPrefix(string(id), vatid.PlainPrefix)
		content := []byte(name)
		if !isPlain {
			content, _ = vatid.Key(string(id))
		}
		known = newKnownID(content, isPlain, role)
		slot.Store(known)
	}
	return known
}

func decodeID(content []byte, isPlain bool, role string) rpc.VatID {
	slot := &knownByContent[maphash.Bytes(knownSeed, content)%uint64(len(knownByContent))]
	known := slot.Load()
	if known == nil || known.isPlain != isPlain || known.content != string(content) {
		known = newKnownID(content, isPlain, role)
		slot.Store(known)
	}
	return known.id
}

// newKnownID refuses an invalid id.
func newKnownID(content []byte, isPlain bool, role string) *knownID {
	if !isPlain {
		if len(content) != ed25519.PublicKeySize {
			refuse("%s: a key of %d bytes, want %d", role, len(content), ed25519.PublicKeySize)
		}
		return &knownID{rpc.VatID(vatid.OfKey(content)), false, string(content)}
	}
	id := vatid.PlainPrefix + string(content)
	if err := vatid.Check(id); err != nil {
		refuse("%s: %v", role, err)
	}
	return &knownID{rpc.VatID(id), true, id[len(vatid.PlainPrefix):]}
}
