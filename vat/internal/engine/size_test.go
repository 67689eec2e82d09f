package engine

import (
	"testing"
	"unsafe"

	"github.com/vatwork/vatwork/vat/internal/session"
)

// TestSizes keeps the two structs of each call within a size class of Go's allocator. One word more would cost the next class, and with many small
// calls the garbage collector takes much of the time.
func TestSizes(t *testing.T) {
	if size := unsafe.Sizeof(Call{}); size > 1016 { // Objects above 512 bytes get a header of 8.
		t.Errorf("a Call has %d bytes, want at most 1016", size)
	}
	if size := unsafe.Sizeof(Incoming{}); size > 416 {
		t.Errorf("an Incoming has %d bytes, want at most 416", size)
	}
	if size := unsafe.Sizeof(session.Incoming{}) + unsafe.Sizeof(Incoming{}); size > 1016 {
		t.Errorf("a peer's call has %d bytes, want at most 1016", size)
	}
}
