package vat

import (
	"context"

	"github.com/vatwork/vatwork/internal/osutil/clock"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// awaitBacklog gives s, which is leaving, time to take its backlog. It reports whether the time is up, and returns false if the
// deliveries have ended before.
func (t *Topic[T]) awaitBacklog(s *subscriber, delivery context.Context) (isUp bool) {
	var before topicProgress
	if engine.IsEndedByStop(s.ctx) {
		before = t.progress(s)
	}
	for {
		if !clock.Sleep(delivery, topicFlush) {
			return false
		}
		if !engine.IsEndedByStop(s.ctx) {
			break
		}
		now := t.progress(s)
		if now == before { // A graceful stop waits as long as the subscriber makes progress.
			break
		}
		before = now
	}
	if t.hasClosed() { // The backlog is finite, so it is accepted work, which a graceful stop finishes.
		select {
		case <-s.ctx.Done():
		case <-delivery.Done():
		}
	}
	return delivery.Err() == nil
}

// A topicProgress changes when a subscriber that is leaving takes a value.
type topicProgress struct {
	undelivered int
	messages    int    // one-way messages that were sent, and haven't ended
	taken       uint32 // as the receiver of batches tells
}

func (t *Topic[T]) progress(s *subscriber) (p topicProgress) {
	if r := s.batched.Load(); r != nil {
		p.taken = r.AskProgress()
	}
	if s.sender != nil {
		p.messages = s.sender.pending()
	}
	p.undelivered = t.undelivered(s)
	return p
}

// undelivered returns how many values s, which is leaving, has yet to get. That includes those being delivered, but not one-way
// messages that were sent.
func (t *Topic[T]) undelivered(s *subscriber) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s.isRemoved || s.isDone {
		return 0
	}
	n := int(s.last-s.next) + s.streaming
	if !s.isIdle {
		n++
	}
	return n
}

func (t *Topic[T]) hasClosed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.isClosed
}
