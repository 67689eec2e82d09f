package cluster

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"net/netip"
	"reflect"
	"testing"

	"github.com/vatwork/vatwork/transport"
)

// TestSameBytes encodes a message with everything in it. The hash is that of the bytes that 40003adb sends.
func TestSameBytes(t *testing.T) {
	key := transport.KeyVatID(bytes.Repeat([]byte{0xab}, 32))
	m := &message{
		decisions: []*decision{
			{vat: key, by: "plain:bob", stamp: 7, readmitted: true, reason: "why not", signature: bytes.Repeat([]byte{2}, 64)},
			{vat: "plain:carol", by: key, stamp: 8},
		},
		copy: &announcement{
			name: "alice", gossip: netip.MustParseAddrPort("127.0.0.1:7946"), id: key,
			addresses: []string{"tcp!127.0.0.1:1", "unix!/run/vat.sock"}, seq: 5, started: 3, signature: bytes.Repeat([]byte{1}, 64),
			revision: 2,
		},
		goodbye: &goodbye{vat: key, seq: 9, signature: bytes.Repeat([]byte{3}, 64)},
	}
	b := m.encode()
	if got, want := fmt.Sprintf("%x", sha256.Sum256(b)), "de3dd07b1738cd77b6ac8a940aa1e713e43f31344bc88fb025a33dd7a75acc7b"; got != want {
		t.Errorf("the message has the hash %s, want %s", got, want)
	}
	if got, err := decodeMessage(b); err != nil || !reflect.DeepEqual(got, m) {
		t.Errorf("decodeMessage() = %+v, %v, want %+v", got, err, m)
	}
}
