package vatid_test

import (
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/vatid"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/transport"
)

func newVatID(t *testing.T) vatnet.VatId {
	_, seg := capnp.NewSingleSegmentMessage(nil)
	id, err := vatnet.NewRootVatId(seg)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func TestVatIDRoundTrip(t *testing.T) {
	key := strings.Repeat("0a", 32)
	for _, text := range []string{"ed25519:" + key, "plain:alice", "plain:" + key, "plain:ed25519:" + key[:50], "plain:" + strings.Repeat("x", 64)} {
		id, err := transport.ParseVatID(text)
		if err != nil {
			t.Errorf("ParseVatID(%q): %v", text, err)
			continue
		}
		wire := newVatID(t)
		if err := vatid.Encode(text, wire); err != nil {
			t.Errorf("Encode(%q): %v", text, err)
		}
		if got, err := vatid.Decode(wire); err != nil || got != string(id) {
			t.Errorf("Decode = %q, %v; want %q", got, err, id)
		}
		if _, isKey := id.PublicKey(); isKey == id.IsPlain() {
			t.Errorf("%q: PublicKey says %v, IsPlain %v", text, isKey, id.IsPlain())
		}
	}
}

func TestVatIDRefused(t *testing.T) {
	key := strings.Repeat("0a", 32)
	for _, text := range []string{
		"", "alice", key, "ed25519:", "ed25519:" + key[2:], "ed25519:" + key + "00", "ed25519:" + strings.ToUpper(key),
		"ed25519:" + strings.Repeat("zz", 32), "ED25519:" + key, "plain:", "plain:a b", "plain:a\nb", "plain:a/b", "plain:\x7f",
		"plain:zo\u00eb", "plain:" + strings.Repeat("x", 65),
	} {
		if id, err := transport.ParseVatID(text); err == nil {
			t.Errorf("ParseVatID(%q) = %q, want an error", text, id)
		}
		if err := vatid.Encode(text, newVatID(t)); err == nil {
			t.Errorf("Encode(%q) succeeded", text)
		}
	}
}

func TestDecodeVatIDRefused(t *testing.T) {
	for name, fill := range map[string]func(vatnet.VatId) error{
		"nothing":   func(vatnet.VatId) error { return nil },
		"short key": func(v vatnet.VatId) error { return v.SetEd25519(make([]byte, 31)) },
		"long key":  func(v vatnet.VatId) error { return v.SetEd25519(make([]byte, 33)) },
		"no name":   func(v vatnet.VatId) error { return v.SetPlain("") },
		"odd name":  func(v vatnet.VatId) error { return v.SetPlain("a\x00b") },
		"unknown kind": func(v vatnet.VatId) error {
			capnp.Struct(v).SetUint16(0, 7)
			return nil
		},
	} {
		wire := newVatID(t)
		if err := fill(wire); err != nil {
			t.Fatal(err)
		}
		if id, err := vatid.Decode(wire); err == nil {
			t.Errorf("%s: got %q, want an error", name, id)
		}
	}
}
