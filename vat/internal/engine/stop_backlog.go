package engine

import (
	"slices"
	"sync"
)

// A Backlog is a subscription, as the stop of a vat that has passed its call on sees it.
type Backlog interface {
	// Flush reports, without blocking, whether the backlog has been delivered. The first call fixes the backlog's end, so values
	// that are published later don't count, unless the topic is then closed.
	Flush() (isDone bool)

	// Left counts the values that End would drop, and reports whether a leaving subscriber would still have time for them. Waiting
	// longer would take the time of the stopping vat's own services and Shutdown methods. Like Flush, it fixes the backlog's end.
	Left() (values int, hasTime bool)

	// End fails the subscription as disconnected, without blocking. One that is about to end by itself may finish, unless isForced.
	End(isForced bool)
}

// backlogs has the subscriptions of a vat's running methods. An Incoming has no room for them in its size class.
type backlogs struct {
	mu sync.Mutex
	of map[*Incoming][]Backlog
}

// AddBacklog registers a subscription of m, for Engine.Flush and Engine.EndSubscriptions.
func (m *Incoming) AddBacklog(b Backlog) (remove func()) {
	all := &m.e.drain.backlogs
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.of == nil {
		all.of = map[*Incoming][]Backlog{}
	}
	all.of[m] = append(all.of[m], b)
	return func() {
		all.mu.Lock()
		defer all.mu.Unlock()
		all.of[m] = slices.DeleteFunc(all.of[m], func(other Backlog) bool { return other == b })
		if len(all.of[m]) == 0 {
			delete(all.of, m)
		}
		if len(all.of) == 0 {
			all.of = nil // A map doesn't shrink.
		}
	}
}

// list returns the subscriptions of m.
func (all *backlogs) list(m *Incoming) []Backlog {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.Clone(all.of[m])
}

// Flush calls Backlog.Flush for each subscription of the method behind w, and reports whether all are done. A method whose
// subscriptions have ended is never done, because what it does afterwards is ordinary work, unless it has called UntilShutdown.
func (e *Engine) Flush(w Work) (isDone bool) {
	own := e.drain.backlogs.list(w.at.at)
	if len(own) == 0 {
		return w.at.at.lifetimeNow() != subscribed || !w.at.at.isSubscription()
	}
	return len(slices.DeleteFunc(own, Backlog.Flush)) == 0
}

// EndSubscriptions ends the subscriptions of a method that IsSubscribed, in a turn. The stop repeats that until they are gone, and
// then the method is ordinary work again, unless it has called UntilShutdown. The subscribers first get time for their backlogs, and the
// rest is counted. If isReading is false, they may never answer, so a closed topic doesn't wait for the messages that it has sent. If the
// method is at a peer, the next question to that peer passes the request on.
func (e *Engine) EndSubscriptions(w Work, isReading bool) (dropped int) {
	m := w.at.at
	if m == nil {
		w.Results.EndSubscriptions(isReading)
		return 0
	}
	own := e.drain.backlogs.list(m)
	if len(own) == 0 {
		m.lifetime.CompareAndSwap(subscribed, ordinary)
		if len(e.drain.backlogs.list(m)) > 0 { // It has just subscribed again.
			m.extendLifetime(subscribed)
		}
	}
	if e.IsDraining() { // This vat's own stop ends them, after their backlog.
		return 0
	}
	isFlushing := false
	for _, b := range own {
		values, hasTime := b.Left()
		dropped, isFlushing = dropped+values, isFlushing || values > 0 && hasTime
	}
	if isFlushing { // They end together, because the method may cancel the others when one ends.
		return 0
	}
	m.lifetime.CompareAndSwap(longLived, unsubscribed)
	for _, b := range own {
		b.End(dropped > 0 || !isReading)
	}
	return dropped
}
