package engine

import (
	"context"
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

// TestUnknownContextKey looks up another package's key, as tracing and logging libraries do. That must neither allocate a
// context nor tie a frame, while context.Cause, which also uses an unknown key, keeps working.
func TestUnknownContextKey(t *testing.T) {
	type unknownKey struct{}
	f := new(frame)
	f.Running.Begin(nil, &f.memory)
	message := &Message{use: &frameUse{series: new(series), frame: f}}
	contexts := []context.Context{&f.Incoming, message}
	for _, ctx := range contexts {
		if ctx.Value(unknownKey{}) != nil || f.watched != nil || message.state.Load() != inTurn {
			t.Fatalf("the lookup in a %T has found a value, allocated a context or tied the frame", ctx)
		}
	}
	message.tie().End()
	for _, ctx := range contexts {
		if cause := context.Cause(ctx); cause != ErrReturned {
			t.Errorf("the cause of a %T is %v, want %v", ctx, cause, ErrReturned)
		}
	}
}
