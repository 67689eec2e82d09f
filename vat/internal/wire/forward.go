package wire

import (
	"crypto/ed25519"
	"fmt"
	"strings"

	"github.com/vatwork/vatwork/internal/base/vatid"
	"github.com/vatwork/vatwork/transport"
)

// maxForwards is how many times a contact can be forwarded. Its holder then accepts the capability, and makes a new
// introduction.
const maxForwards = 8

// forwardLabel begins the text that a forward signs, so that no signature for another purpose can
// replace it.
const forwardLabel = "vatwork/1 forwarded contact"

// An Introduced is an introduction, with the vats that have forwarded it since. The host verifies
// it before it gives the provided capability to its holder.
//
// Only the holder may accept: see Holder. Each holder signs the forward to the next one, together
// with the rest of the introduction. So a vat that has only seen a chain of forwards can neither
// shorten it nor add to it.
type Introduced struct {
	Host       transport.VatID
	Introducer transport.VatID
	Nonce      [16]byte
	Recipient  transport.VatID // named by the introducer
	Forwards   []Hop           // oldest first
}

// A Hop is one forward: the Forward of vatnet.capnp.
type Hop struct {
	To        transport.VatID
	Signature []byte // 64 bytes, from the previous holder; none for plain IDs
}

// Holder returns the vat that may accept: the target of the last forward or, if there is none, the
// recipient.
func (c Introduced) Holder() transport.VatID {
	if n := len(c.Forwards); n > 0 {
		return c.Forwards[n-1].To
	}
	return c.Recipient
}

// Forward returns c with a forward from its holder to another vat. sign is transport.Network.Sign of the
// holder. Forward fails after maxForwards, and if only one of the two vats has a key.
func (c Introduced) Forward(to transport.VatID, sign func([]byte) []byte) (Introduced, error) {
	if len(c.Forwards) >= maxForwards {
		return c, fmt.Errorf("transport: the contact was forwarded %d times already", len(c.Forwards))
	}
	if to.IsPlain() != c.Host.IsPlain() {
		return c, fmt.Errorf("transport: a contact of %s cannot be forwarded to %s", c.Host, to)
	}
	hop := Hop{To: to, Signature: sign(c.signed(c.Holder(), to))}
	c.Forwards = append(c.Forwards[:len(c.Forwards):len(c.Forwards)], hop)
	return c, nil
}

// Verify checks that each forward is signed by the previous holder. Either all vats must have keys or none, because
// plain mode is unauthenticated. Verify does not check that the introduction was made, or that c came from its Holder.
func (c Introduced) Verify() error {
	by := c.Recipient
	for i, hop := range c.Forwards {
		if by.IsPlain() != c.Host.IsPlain() || hop.To.IsPlain() != c.Host.IsPlain() {
			return fmt.Errorf("transport: forward %d is from %s to %s, and the host is %s", i, by, hop.To, c.Host)
		}
		key, ok := by.PublicKey()
		switch {
		case !ok && len(hop.Signature) != 0:
			return fmt.Errorf("transport: forward %d is signed by %s, which has no key", i, by)
		case ok && !ed25519.Verify(key, c.signed(by, hop.To), hop.Signature):
			return fmt.Errorf("transport: forward %d is not signed by %s", i, by)
		}
		by = hop.To
	}
	return nil
}

// signed returns the text that the signature of a forward covers.
func (c Introduced) signed(by, to transport.VatID) []byte {
	b := []byte(forwardLabel)
	b = appendID(b, c.Host)
	b = appendID(b, c.Introducer)
	b = append(b, c.Nonce[:]...)
	b = appendID(b, by)
	return appendID(b, to)
}

// appendID appends the form of id that signatures cover: a byte for its kind (0: key, 1: plain),
// one for the length, and the key or the name.
func appendID(b []byte, id transport.VatID) []byte {
	if key, ok := id.PublicKey(); ok {
		return append(append(b, 0, byte(len(key))), key...)
	}
	name := strings.TrimPrefix(string(id), vatid.PlainPrefix)
	return append(append(b, 1, byte(len(name))), name...)
}
