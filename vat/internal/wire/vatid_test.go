package wire

import (
	"fmt"
	"testing"

	"github.com/vatwork/vatwork/internal/base/vatid"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// TestKnownIDsCollide has more ids than the caches hold, and names with the same bytes as keys.
func TestKnownIDsCollide(t *testing.T) {
	for i := range 4 * len(knownByID) {
		content := fmt.Sprintf("%032d", i/2)
		for isPlain, id := range map[bool]rpc.VatID{true: rpc.VatID(vatid.PlainPrefix + content), false: rpc.VatID(transport.KeyVatID([]byte(content)))} {
			if got := decodeID([]byte(content), isPlain, "host"); got != id {
				t.Fatalf("decodeID() = %s, want %s", got, id)
			}
			if got, want := *encodeID(id, "host"), (knownID{id, isPlain, content}); got != want {
				t.Fatalf("encodeID() = %v, want %v", got, want)
			}
		}
	}
}
