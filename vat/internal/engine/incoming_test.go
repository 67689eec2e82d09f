package engine

import (
	"reflect"
	"testing"

	"github.com/vatwork/vatwork/vat/internal/driver"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// TestIncomingMemory bounds the memory of an incoming call, as newIncoming makes it. Go's allocator adds a word, and
// its next size after 1,024 bytes is 1,152.
func TestIncomingMemory(t *testing.T) {
	const most = 1024 - 8
	size := reflect.TypeFor[struct {
		session.Incoming
		m Incoming
	}]().Size()
	if size > most {
		t.Errorf("an incoming call takes %d bytes, want %d at most", size, most)
	}
}

// TestCanceledWithoutMethod cancels a call that never reached a method, because it was refused or forwarded. That must not panic.
func TestCanceledWithoutMethod(t *testing.T) {
	newIncoming().Call.Owner.(driver.Canceler).Canceled()
}
