package shutdown

import "github.com/vatwork/vatwork/vat/internal/engine"

// A closing client aborts its own calls in flight, and with them their callbacks. Those are usually deliveries that nobody wants any
// more, so the result doesn't count them. But the jobs of a worker that is still registered look the same, so they are logged.

// aborted counts those callbacks.
type aborted struct{ all, running int }

// countCallbacks counts the callbacks that are about to be canceled: those of actors before these stop, and the others before the
// sessions close. One that finishes in between isn't lost.
func (r *run) countCallbacks(ofActors bool) {
	if !r.plan.AbortsOwnCalls || !r.hadTime {
		return
	}
	r.loop.RunAfter(func() {
		for _, results := range r.core.AbortedCallbacks() {
			if w := engine.WorkOf(results); w.IsAtActor() == ofActors && !w.IsLongLived() {
				r.aborted.all++
				if !w.IsQueued() {
					r.aborted.running++
				}
			}
		}
	})
}

func (r *run) warnOfCallbacks() {
	if r.aborted.running > 0 {
		r.cfg.Driver.Repeats.Warn("Close cancels callbacks of calls that are still in flight", "callbacks", r.aborted.all, "running", r.aborted.running,
			"remedy", "to have them finished, as a worker's jobs should be, cancel the call that passed their object, wait until it has returned, and then close the client")
	}
}
