package activation

import (
	"context"
	"errors"

	"github.com/vatwork/vatwork/internal/base/goroutine"
)

var errOuterContext = errors.New("saved: Send: its function has used the method's context: use the one that the function is given")

// Recording runs f, the function of a Send, and refuses the calls that it makes with its method's context, ctx. They would
// take effect at once, with or without the write.
func Recording(ctx context.Context, f func() error) error {
	c := methodOf(ctx)
	c.recorder.Store(uintptr(goroutine.Current()))
	defer c.recorder.Store(0)
	return f()
}

// isRecording reports whether the calling goroutine is inside Recording. The method's other goroutines may use the same
// context meanwhile.
func (c *methodContext) isRecording() bool {
	g := goroutine.Handle(c.recorder.Load())
	return g != 0 && g == goroutine.Current()
}
