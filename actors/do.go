package actors

import (
	"context"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/mailbox"
)

const maxQueuedDo = 1 << 16 // queued functions of Actor.Do per instance; beyond: Do waits

// A doLimit bounds the functions that Scope.Do has queued.
type doLimit struct {
	mailbox.Credit
	stalledAt atomic.Int64 // how many turns had begun when Do last gave up, or -1
}

var oneDo = mailbox.Amount{Count: 1}

// Do implements vat.Actor.Do.
func (s *Scope) Do(f func()) bool {
	limit := s.doLimit()
	if limit == nil || !limit.take(s) {
		return false
	}
	// A function is dropped only when the scope has ended, and then its credit doesn't matter.
	return s.post(&doMethod, func(ctx context.Context) {
		limit.Give(oneDo)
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
		s.dos = new(doLimit)
		s.dos.SetLimit(mailbox.Amount{Count: maxQueuedDo, Bytes: 1})
		s.dos.stalledAt.Store(-1)
	}
	return s.dos
}

// take waits for room. It gives up if the actor makes no progress, because the caller may be the actor's own method.
// Later callers then fail immediately, until the actor moves on.
func (l *doLimit) take(s *Scope) bool {
	if l.TryTake(oneDo) {
		return true
	}
	h := s.Host()
	begunNow := func() int64 { return int64(h.mailbox().Counts().Begun) }
	for begun := begunNow(); begun != l.stalledAt.Load(); begun = begunNow() {
		if err := l.Take(s, oneDo, mailbox.WhileProgressing); err != mailbox.ErrStalled {
			return err == nil
		}
		if begun == begunNow() && l.stalledAt.Swap(begun) != begun {
			h.supervisor.logger.Error("Actor.Do refuses functions: the mailbox is full, and the actor makes no progress", "object", h.Name())
		}
	}
	return false
}
