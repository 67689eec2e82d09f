package transport

import (
	"slices"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/vatid"
	"github.com/vatwork/vatwork/internal/base/vatnet"
)

// TestHelloAddresses sends the addresses of a vat in its Hello.
func TestHelloAddresses(t *testing.T) {
	long, many := "unix!/"+strings.Repeat("x", maxAddress), make([]string, 100)
	for i := range many {
		many[i] = "tcp!10.0.0.1:65535"
	}
	for _, tt := range []struct {
		name           string
		listens, wants []string
	}{
		{"nowhere", nil, nil},
		{"two", []string{"tcp![::1]:4711", "unix!/run/my vat.sock"}, []string{"tcp![::1]:4711", "unix!/run/my vat.sock"}},
		{"too long, empty, and right", []string{long, "", "tcp!10.0.0.1:1"}, []string{"tcp!10.0.0.1:1"}},
		{"too many", many, many[:maxListening/len(many[0]+"\x00")]},
	} {
		t.Run(tt.name, func(t *testing.T) {
			hello := helloAlice
			hello.listens = listeningAt(tt.listens)
			frame := must(hello.frame())
			if len(frame) > helloLimits.MaxMessageBytes {
				t.Errorf("a Hello of %d bytes: vats take %d at most", len(frame), helloLimits.MaxMessageBytes)
			}
			got := must(read(frame, Hello{ID: "plain:bob"}, ""))
			if !slices.Equal(got.Addrs(), tt.wants) {
				t.Errorf("Addrs() = %q, want %q", got.Addrs(), tt.wants)
			}
		})
	}
}

// TestHelloOfPeerWithBadAddresses reads a Hello whose addresses are beyond the bounds. The Hello is accepted without them.
func TestHelloOfPeerWithBadAddresses(t *testing.T) {
	msg, seg := capnp.NewSingleSegmentMessage(nil)
	hello := must(vatnet.NewRootHello(seg))
	hello.SetProtocol(protocolVersion)
	if err := vatid.Encode(string(helloAlice.ID), must(hello.NewVat())); err != nil {
		t.Fatal(err)
	}
	list := must(hello.NewAddresses(2))
	for i, a := range []string{strings.Repeat("x", maxAddress+1), "tcp!10.0.0.1:1"} {
		if err := list.Set(i, a); err != nil {
			t.Fatal(err)
		}
	}
	got := must(read(must(msg.Marshal()), Hello{ID: "plain:bob"}, ""))
	if want := []string{"tcp!10.0.0.1:1"}; !slices.Equal(got.Addrs(), want) {
		t.Errorf("Addrs() = %q, want %q", got.Addrs(), want)
	}
}
