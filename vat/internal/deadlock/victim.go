package deadlock

import (
	"slices"
	"time"
)

// An Edge says what could end one wait of a cycle, apart from the awaited call's result.
type Edge struct {
	// IsBlocking is true if the method can't proceed during the wait. Otherwise the wait may be background work, or one of
	// several alternatives.
	IsBlocking bool
	// IsCancelable is true if the context is not simply the method's, so the program may cancel it at any time.
	IsCancelable bool
	// IsInherited is true if the wait ends when the previous edge's does.
	IsInherited bool
	Deadline    time.Time

	queue uint64 // rank of the queue that holds the awaited call; 0 if the call is running
}

func (e Edge) mayDissolve() bool { return !e.IsBlocking || e.IsCancelable }

// An expiry summarizes how soon the first of several waits can end.
type expiry struct {
	isCancelable bool
	deadline     time.Time
}

func (x *expiry) add(other expiry) {
	x.isCancelable = x.isCancelable || other.isCancelable
	if isEarlier(other.deadline, x.deadline) {
		x.deadline = other.deadline
	}
}

// isEarlier compares deadlines. Zero is the latest.
func isEarlier(a, b time.Time) bool { return !a.IsZero() && (b.IsZero() || a.Before(b)) }

// chooseVictim returns the rank of the queue whose call in the cycle could never have finished, or 0 if there is none.
//
// A cycle of blocking waits lasts until one of their contexts ends. That cancels the queued call at the end of the wait's
// chain, provided that the waits in between inherit the cancellation, and all other calls can then finish. So a queued
// call is doomed only if no other context can end before those that cancel it.
//
// Ties go to the last queue, which is the prober's own. Its deadline counts as earlier by slack.
func chooseVictim(edges []Edge, slack time.Duration) (queue uint64) {
	if slices.ContainsFunc(edges, func(e Edge) bool { return !e.IsBlocking }) {
		return 0
	}
	var victim, others, chain expiry
	for i, e := range edges {
		if !e.IsInherited {
			others.add(chain)
			chain = expiry{}
		}
		chain.add(expiry{e.IsCancelable, e.Deadline})
		if e.queue == 0 {
			continue
		}
		if i == len(edges)-1 && !chain.deadline.IsZero() {
			chain.deadline = chain.deadline.Add(-slack)
		}
		if queue == 0 || chain.isCancelable || !victim.isCancelable && !isEarlier(victim.deadline, chain.deadline) {
			queue, victim, chain = e.queue, chain, victim
		}
		others.add(chain)
		chain = expiry{}
	}
	if others.isCancelable || isEarlier(others.deadline, victim.deadline) {
		return 0
	}
	return queue
}
