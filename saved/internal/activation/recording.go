package activation

import (
	"context"
	"errors"
	"reflect"
	"runtime"
)

var errOuterContext = errors.New("saved: Send: its function has used the method's context: use the one that the function is given")

// Recording runs f, the function of a Send, and refuses the calls that it makes with its method's context, ctx. They would
// take effect at once, with or without the write.
func Recording(ctx context.Context, f func() error) error {
	c := methodOf(ctx)
	c.recordings.Add(1)
	defer c.recordings.Add(-1)
	return f()
}

// isRecording reports whether the calling goroutine is inside Recording. The method's other goroutines may use the same
// context meanwhile, and only the stack tells them apart.
func (c *methodContext) isRecording() bool {
	if c.recordings.Load() == 0 {
		return false
	}
	name, stack := runtime.FuncForPC(reflect.ValueOf(Recording).Pointer()).Name(), make([]uintptr, 256)
	for frames := runtime.CallersFrames(stack[:runtime.Callers(0, stack)]); ; {
		frame, hasMore := frames.Next()
		if frame.Function == name || !hasMore {
			return frame.Function == name
		}
	}
}
