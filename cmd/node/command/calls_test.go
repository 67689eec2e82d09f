package command

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/vatwork/vatwork/internal/schema/dynamic"
)

// TestInputInterrupted interrupts a command that waits for the next line, as at a terminal.
func TestInputInterrupted(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var x caller
	if err := x.callInput(ctx, r, target{}, dynamic.Method{}); !errors.Is(err, context.Canceled) {
		t.Errorf("callInput = %v, want %v", err, context.Canceled)
	}
}
