package web

import (
	"maps"
	"slices"
	"time"
)

const (
	backlogPatience = time.Second          // how long a stop waits for a page to take the next message of its backlog; beyond: the rest is dropped, and Close reports it
	backlogPoll     = 5 * time.Millisecond // the time between two checks of a backlog
)

// sendBacklog runs before a stop closes the session. It waits until the one-way messages that the page's objects have accepted so
// far are in the outbox, or the page has left. It doesn't wait for later messages, which may never end, or for the page's answers.
func (s *session) sendBacklog(left <-chan struct{}) {
	s.mu.Lock()
	all := slices.Collect(maps.Keys(s.callbacks))
	s.mu.Unlock()
	last := map[*callback]int64{} // When a later message has begun, this one has been sent.
	for _, x := range all {
		if n := x.backlog.Len(); n > 0 {
			last[x] = x.begun.Load() + int64(n)
		}
	}
	for before, progressAt := int64(-1), time.Now(); len(last) > 0; {
		select {
		case <-left:
			return
		case <-time.After(backlogPoll):
		}
		maps.DeleteFunc(last, func(x *callback, n int64) bool { return x.begun.Load() > n || x.backlog.Len() == 0 })
		var begun int64
		for x := range last {
			begun += x.begun.Load()
		}
		if begun != before {
			before, progressAt = begun, time.Now()
		} else if time.Since(progressAt) >= backlogPatience {
			break
		}
	}
	for x := range last {
		x.backlog.CountDropped(x.backlog.Len())
	}
}
