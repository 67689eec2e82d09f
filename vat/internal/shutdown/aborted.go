package shutdown

import (
	"fmt"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A closing client aborts its own calls in flight, and with them their callbacks. It can't wait for those, because one may be blocked
// until the program has exited. But the jobs of a worker that is still registered look the same, so the result counts them.

// countCallbacks counts the callbacks that are about to be canceled: those of actors before these stop, and the others before the
// sessions close. One that finishes in between isn't lost.
//
// Stream items count only at actors, because the call that has passed the object can still succeed after these have stopped. Any
// other download fails with its call.
func (r *run) countCallbacks(ofActors bool) {
	if !r.plan.AbortsOwnCalls || !r.hadTime {
		return
	}
	r.loop.RunAfter(func() {
		for _, results := range r.core.AbortedCallbacks(ofActors) {
			if w := engine.WorkOf(results); w.IsAtActor() == ofActors {
				r.aborted += w.Count()
			}
		}
	})
}

// describeAborted returns an error for the callbacks that countCallbacks has found, or nil.
func (r *run) describeAborted() error {
	if r.aborted == 0 {
		return nil
	}
	return fmt.Errorf("%d callbacks or jobs were canceled, because the call that had passed their object was still in flight "+
		"(to have them finished, cancel that call, wait until it has returned, and then close the client): %w", r.aborted, rpc.ErrClosed)
}
