package host

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/core/mailbox"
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
	if limit == nil || !s.Host().admitsCallbacks() || !limit.take(s) {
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
	if l.TryTake(oneDo, nil) {
		return true
	}
	h := s.Host()
	begun := int64(h.mailbox().Counts().Begun)
	if begun == l.stalledAt.Load() {
		return false
	}
	var seen atomic.Int64
	seen.Store(begun)
	patience := mailbox.Patience{MayStall: true, HasAdvanced: func(time.Duration) bool {
		now := int64(h.mailbox().Counts().Begun)
		return seen.Swap(now) != now
	}}
	err := l.Take(oneDo, nil, func(ready <-chan struct{}) error {
		if mailbox.AwaitBriefly(s, ready) {
			return nil
		}
		return patience.Await(s, ready)
	})
	if begun := seen.Load(); errors.Is(err, mailbox.ErrStalled) && l.stalledAt.Swap(begun) != begun {
		h.supervisor.logger.Error("Actor.Do refuses functions: the mailbox is full, and the actor makes no progress", "object", h.Name())
	}
	return err == nil
}
