package engine

import (
	"slices"
	"sync"
)

// A Backlog is a subscription, as the stop of a vat that has forwarded its call sees it.
type Backlog interface {
	// Flush reports, without blocking, whether the backlog has been delivered. The first call fixes the backlog's end, so values
	// that are published later don't count.
	Flush() (isDone bool)
}

// backlogs has the subscriptions of a vat's running methods. An Incoming has no room for them in its size class.
type backlogs struct {
	mu sync.Mutex
	of map[*Incoming][]Backlog
}

// AddBacklog registers a subscription of m, for Engine.Flush.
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

// Flush calls Backlog.Flush for each subscription of the method behind w, and reports whether all are done. A method whose
// subscriptions have ended is never done, because what it does afterwards is ordinary work.
func (e *Engine) Flush(w Work) (isDone bool) {
	all := &e.drain.backlogs
	all.mu.Lock()
	own := slices.Clone(all.of[w.at.at])
	all.mu.Unlock()
	if len(own) == 0 {
		return w.at.at == nil || !w.at.at.isSubscription()
	}
	return len(slices.DeleteFunc(own, Backlog.Flush)) == 0
}
