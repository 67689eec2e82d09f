package follow

import (
	"context"
	"errors"
	"time"

	"github.com/vatwork/vatwork/internal/clock"
)

// A Loop keeps references connected to their object's current host. All functions are required, and run on the goroutine
// of Run.
type Loop struct {
	// Locate finds the host. stay sends calls there until the host stops or is lost, makes them wait again, and returns
	// the reason. A *Final from either of them ends the loop.
	Locate func(context.Context) (stay func() error, err error)

	// Missing is told why Locate has failed, and how long there has been no steady host.
	Missing func(why error, waited time.Duration)

	// Await waits for a pause. It returns true, as early as it can, if there is news of another host.
	Await func(ctx context.Context, pause time.Duration) (hasNews bool)

	Pauses clock.Backoff

	// Steady is how long a host has to last so that the next one is located without a pause. Otherwise, the next one
	// may be broken, too.
	Steady time.Duration
}

// Run follows the object from host to host. It returns the Err of a *Final, or that of ctx.
func (l Loop) Run(ctx context.Context) error {
	for lost := time.Now(); ctx.Err() == nil; {
		stay, err := l.Locate(ctx)
		found := time.Now()
		if stay != nil {
			err = stay()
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
	}
	return ctx.Err()
}
