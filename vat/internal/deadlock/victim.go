package deadlock

import (
	"slices"
	"time"
)

// A Link says what could end one wait of a cycle, apart from the awaited call's result.
type Link struct {
	// IsBlocking is true if the method can't proceed during the wait. Otherwise the wait may be background work, or one of
	// several alternatives.
	IsBlocking bool
	// IsCancelable is true if the context is not simply the method's, so the program may cancel it at any time.
	IsCancelable bool
	// IsInherited is true if the wait ends when the previous link's does.
	IsInherited bool
	Deadline    time.Time

	queue uint64 // rank of the queue that holds the awaited call; 0 if the call is running
}

func (l Link) mayDissolve() bool { return !l.IsBlocking || l.IsCancelable }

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
func chooseVictim(links []Link, slack time.Duration) (queue uint64) {
	if slices.ContainsFunc(links, func(l Link) bool { return !l.IsBlocking }) {
		return 0
	}
	var victim, others, chain expiry
	for i, l := range links {
		if !l.IsInherited {
			others.add(chain)
			chain = expiry{}
		}
		chain.add(expiry{l.IsCancelable, l.Deadline})
		if l.queue == 0 {
			continue
		}
		if i == len(links)-1 && !chain.deadline.IsZero() {
			chain.deadline = chain.deadline.Add(-slack)
		}
		if queue == 0 || chain.isCancelable || !victim.isCancelable && !isEarlier(victim.deadline, chain.deadline) {
			queue, victim, chain = l.queue, chain, victim
		}
		others.add(chain)
		chain = expiry{}
	}
	if others.isCancelable || isEarlier(others.deadline, victim.deadline) {
		return 0
	}
	return queue
}
