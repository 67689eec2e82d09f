package cluster

import (
	"crypto/ed25519"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"github.com/hashicorp/memberlist"

	"github.com/vatwork/vatwork/transport"
)

// Bounds of an announcement. A larger announcement is refused.
const (
	maxMetadataBytes = memberlist.MetaMaxSize
	maxNameBytes     = 64
	maxAddresses     = 16
	maxAddressBytes  = 128
)

// Raise both revisions with each release.
const (
	currentRevision = 3 // what this version announces
	oldestRevision  = 2 // what the last release announces. Older members are refused.
)

// announcement is the signed statement of a vat about its name and addresses. Name and gossip address are those
// of the member in memberlist, and the rest is its metadata. It never changes.
//
// A decoded announcement is well-formed, but its contents may be forged until verify has checked the signature.
type announcement struct {
	name      string
	gossip    netip.AddrPort
	id        transport.VatID
	addresses []string
	seq       uint64
	started   uint64 // seq of the first announcement of the same process; 0 in that one
	signature []byte

	revision uint8 // not signed, because earlier releases would reject the signature
}

// statement returns the bytes that the signature covers.
func (a *announcement) statement() statement {
	s := make(statement, 0, maxMetadataBytes)
	s.text("vatwork/gossip/1", a.name, a.gossip.String(), string(a.id))
	s.number(a.seq)
	s = binary.LittleEndian.AppendUint32(s, uint32(len(a.addresses)))
	s.text(a.addresses...)
	if a.started != 0 {
		s.number(a.started)
	}
	return s
}

// verify checks that the vat itself made this announcement.
func (a *announcement) verify() error { return a.statement().verify(a.id, a.signature) }

// checkName accepts names that are safe in a log line, and in memberlist's notation "name/address".
func checkName(name string) error {
	switch {
	case name == "":
		return errors.New("the name is empty")
	case len(name) > maxNameBytes:
		return fmt.Errorf("the name has %d bytes, at most %d are allowed", len(name), maxNameBytes)
	case !visible(name) || strings.Contains(name, "/"):
		return fmt.Errorf("the name %q has an odd character: want visible ASCII without %q", name, "/")
	}
	return nil
}

// checkAddress accepts "network!address". The network checks both parts when it dials.
func checkAddress(address string) error {
	if len(address) > maxAddressBytes {
		return fmt.Errorf("an address has %d bytes, at most %d are allowed", len(address), maxAddressBytes)
	}
	network, rest, ok := strings.Cut(address, "!")
	if !ok || network == "" || rest == "" || !visible(address) {
		return fmt.Errorf("address %q: want %q in visible ASCII, such as %q", address, "network!address", "tcp!127.0.0.1:4711")
	}
	return nil
}

func visible(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' })
}

// statement has the bytes that a signature covers, as gossip.capnp defines them. Each text has its length in
// front, so different contents never have the same statement. The first text is a label, so that the signature is
// valid for one kind of message only.
type statement []byte

func (s *statement) text(texts ...string) {
	for _, t := range texts {
		*s = binary.LittleEndian.AppendUint32(*s, uint32(len(t)))
		*s = append(*s, t...)
	}
}

func (s *statement) number(n uint64) { *s = binary.LittleEndian.AppendUint64(*s, n) }

// verify checks that id has signed s. A plain vat cannot sign: its statement passes without a signature.
func (s statement) verify(id transport.VatID, signature []byte) error {
	if id.IsPlain() {
		if len(signature) != 0 {
			return errors.New("a plain vat cannot sign")
		}
		return nil
	}
	key, ok := id.PublicKey()
	if !ok {
		return errors.New("the vat id has no key")
	}
	if len(signature) != ed25519.SignatureSize {
		return fmt.Errorf("signature of %d bytes, want %d", len(signature), ed25519.SignatureSize)
	}
	if !ed25519.Verify(key, s, signature) {
		return errors.New("the signature does not match the contents")
	}
	return nil
}
