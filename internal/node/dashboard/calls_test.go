package dashboard

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/vatwork/vatwork/vat"
)

func TestSlowCalls(t *testing.T) {
	var c calls
	c.reset()
	for i := range 1000 {
		took := time.Millisecond
		if i%20 == 0 {
			took = 80 * time.Millisecond
		}
		c.add(vat.CallEvent{Object: "object/x", Took: took})
	}
	m := c.ofMethods()[0]
	if got := m.Slow(); got < 80*time.Millisecond || got > 100*time.Millisecond {
		t.Errorf("Slow() = %v, want about 80ms", got)
	}
	if got := c.ofObject("object/x"); got.Calls != 1000 || got.Mean() != 4950*time.Microsecond {
		t.Errorf("ofObject() = %+v", got)
	}
}

// TestCanceledCalls checks that a canceled subscription does not count as an error, but a failure does.
func TestCanceledCalls(t *testing.T) {
	var c calls
	c.reset()
	for _, err := range []error{nil, context.Canceled, fmt.Errorf("watch: %w", context.Canceled), errors.New("out of paper"), context.Canceled} {
		c.add(vat.CallEvent{Object: "object/x", Err: err})
	}
	if m := c.ofMethods()[0]; m.Calls != 5 || m.Errors != 1 || m.LastError != "out of paper" {
		t.Errorf("got %+v, want an error in 5 calls", m)
	}
}
