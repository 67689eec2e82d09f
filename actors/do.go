package actors

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	maxQueuedDo = 1 << 16          // queued functions of Actor.Do per instance; beyond: Do waits
	doStall     = 10 * time.Second // how long Actor.Do waits for room while the actor starts no call; beyond: Do reports false
)

// A doLimit bounds the functions that Scope.Do has queued.
type doLimit struct {
	slots     chan struct{} // has an element for each function
	stalledAt atomic.Int64  // the number of begun calls when Do last gave up, or -1
}

// Do implements vat.Actor.Do.
func (s *Scope) Do(f func()) bool {
	limit := s.doLimit()
	if limit == nil || !limit.take(s) {
		return false
	}
	// A function is dropped only when the scope has ended, and then its slot doesn't matter.
	return s.post(&doMethod, func(ctx context.Context) {
		<-limit.slots
		s.invoke(ctx, func(context.Context) { f() })
	})
}

// doLimit returns nil if the scope has ended.
func (s *Scope) doLimit() *doLimit {
	s.Host().mu.Lock()
	defer s.Host().mu.Unlock()
	if s.cause != nil {
		return nil
	}
	if s.dos == nil {
		s.dos = &doLimit{slots: make(chan struct{}, maxQueuedDo)}
		s.dos.stalledAt.Store(-1)
	}
	return s.dos
}

// take waits for a slot. It gives up if the actor makes no progress, because the caller may be the actor's own method.
// Later callers then fail immediately, until the actor moves on.
func (l *doLimit) take(s *Scope) bool {
	select {
	case l.slots <- struct{}{}:
		return true
	default:
	}
	h := s.Host()
	for begun := begunIn(h.Queue()); int64(begun) != l.stalledAt.Load(); begun = begunIn(h.Queue()) {
		select {
		case l.slots <- struct{}{}:
			return true
		case <-s.Done():
			return false
		case <-time.After(doStall):
		}
		if begun == begunIn(h.Queue()) && l.stalledAt.Swap(int64(begun)) != int64(begun) {
			h.supervisor.logger.Error("Actor.Do refuses functions: the mailbox is full, and the actor makes no progress",
				"object", h.Name(), "waited", doStall)
		}
	}
	return false
}
