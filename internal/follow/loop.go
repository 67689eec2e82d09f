package follow

import (
	"context"
	"errors"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
)

// A Loop keeps references connected to their object's current host. All functions but Rest are required, and run on the
// goroutine of Run.
type Loop struct {
	// Locate finds the host. stay sends calls there until the host stops or is lost, makes them wait again, and returns
	// the reason. A *Final from either of them ends the loop.
	Locate func(context.Context) (stay func() error, err error)

	// Bypass is called after Locate has failed, unless an earlier bypass still lasts. If calls with a drain token wait, it
	// finds the stopping host that takes them, and otherwise returns nil. stay runs on another goroutine. It sends those
	// calls there until the host recalls them or the context is done, and makes them wait again.
	Bypass func(context.Context) (stay func(context.Context))

	// Missing is told why Locate has failed, and how long there has been no steady host.
	Missing func(why error, waited time.Duration)

	// Await waits for a pause. It returns true, as early as it can, if there is news of another host.
	Await func(ctx context.Context, pause time.Duration) (hasNews bool)

	// Rest is called before Locate is tried again, unless a bypass lasts. It may block while nobody needs a host. waited is
	// as for Missing. A *Final ends the loop.
	Rest func(waited time.Duration) *Final

	Pauses clock.Backoff

	// Steady is how long a host has to last so that the next one is located without a pause. Otherwise, the next one
	// may be broken, too.
	Steady time.Duration
}

// Run follows the object from host to host. It returns the Err of a *Final, or that of ctx.
func (l Loop) Run(ctx context.Context) error {
	var bypass task
	defer bypass.end()
	for lost := time.Now(); ctx.Err() == nil; {
		stay, err := l.Locate(ctx)
		found := time.Now()
		if stay != nil {
			bypass.end()
			err = stay()
		} else if ctx.Err() == nil && !bypass.isRunning() {
			bypass.start(ctx, l.Bypass(ctx))
		}
		if final, isFinal := errors.AsType[*Final](err); isFinal {
			return final.Err
		}
		if stay != nil && time.Since(found) >= l.Steady {
			lost = time.Now()
			l.Pauses.Reset()
			continue
		}
		if stay == nil && ctx.Err() == nil {
			l.Missing(err, time.Since(lost))
		}
		if l.Await(ctx, l.Pauses.Next()) {
			l.Pauses.Reset() // The first attempt may still use the old session.
		}
		if stay == nil && l.Rest != nil && !bypass.isRunning() {
			if final := l.Rest(time.Since(lost)); final != nil {
				return final.Err
			}
		}
	}
	return ctx.Err()
}

// A task is a goroutine that can be canceled. The zero value isn't running.
type task struct {
	cancel context.CancelFunc
	done   chan struct{}
}

// start runs f, unless that is nil.
func (t *task) start(ctx context.Context, f func(context.Context)) {
	if f == nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	t.cancel, t.done = cancel, done
	go func() {
		defer close(done)
		defer cancel()
		f(ctx)
	}()
}

func (t *task) isRunning() bool {
	select {
	case <-t.done:
		return false
	default:
		return t.done != nil
	}
}

// end cancels the task, and waits for it.
func (t *task) end() {
	if t.done != nil {
		t.cancel()
		<-t.done
	}
}
