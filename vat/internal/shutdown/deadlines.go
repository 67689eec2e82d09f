package shutdown

import (
	"context"
	"time"
)

// A deadline bounds a stage. Each leaves a part of the remaining time to later stages. It is computed once, when the first
// stage needs it, so that a slow stage shortens the later ones instead of leaving them no time. The examples are for a stop
// of 10 seconds whose earlier stages were quick.
type deadline int

const (
	forAll       deadline = iota // 10 s: the context of Shutdown
	forWork                      // 9 s: leaves a reserve for step 3
	forGoodbye                   // 9 s: like forWork, but even a node without any time says goodbye, which stop.Goodbye bounds
	forTokenless                 // 8.1 s: leaves reconnecting references time to move, or they would lose calls
	forPeers                     // 8.1 s: leaves the vat time to recall its late passes and bypasses
	forObjects                   // 9.5 s: leaves half of the remaining reserve to the actors
	forActors                    // 9.5 s: leaves half of the remaining reserve for releasing the shards
	forPlain                     // 9 s: for plain objects' Shutdown methods in stopActors; leaves time for their messages
	numDeadlines
)

const (
	callbackTime   = 30 * time.Second // how long timers and reminders may outlast the work in a Shutdown without a deadline; beyond: they are canceled
	maxStopReserve = 5 * time.Second  // the part of a graceful stop's time that is kept for Shutdown methods, at most a tenth; beyond: they may not finish
	tokenLife      = time.Hour        // how long a Shutdown without a deadline recognizes callbacks; beyond: they are refused
)

// by returns the context that ends at d. Only the goroutine that runs the stages may call it.
func (r *run) by(d deadline) context.Context {
	if r.deadlines[d] != nil {
		return r.deadlines[d]
	}
	tenth := func(end time.Time) time.Duration { return min(time.Until(end)/10, maxStopReserve) }
	halfReserve := func(end time.Time) time.Duration {
		work, _ := r.by(forWork).Deadline()
		return min(end.Sub(work), time.Until(end)) / 2
	}
	var ctx context.Context
	switch d {
	case forWork, forPlain:
		ctx = r.before(forAll, tenth)
	case forTokenless, forPeers:
		ctx = r.before(forWork, tenth)
	case forObjects, forActors:
		ctx = r.before(forAll, halfReserve)
	case forGoodbye:
		ctx = r.by(forWork)
		if ctx.Err() != nil {
			ctx = context.WithoutCancel(ctx)
		}
	}
	r.deadlines[d] = ctx
	return ctx
}

// before returns a context that ends earlier than d by a margin.
func (r *run) before(d deadline, margin func(end time.Time) time.Duration) context.Context {
	end, ok := r.by(d).Deadline()
	if !ok {
		return r.by(d)
	}
	ctx, cancel := context.WithDeadline(r.by(d), end.Add(-margin(end)))
	r.cancels = append(r.cancels, cancel)
	return ctx
}
