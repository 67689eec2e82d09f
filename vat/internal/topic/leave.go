package topic

import (
	"context"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/core/dormant"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// awaitBacklog gives s, which is leaving, time to take its backlog. It reports whether the time is up, and returns false if the
// deliveries have ended before.
func (t *Topic[T]) awaitBacklog(s *subscriber, delivery context.Context) (isUp bool) {
	if s.skips {
		return t.awaitLatest(s, delivery)
	}
	var before topicProgress
	if s.mayFinish() {
		before = t.progress(s)
	}
	for {
		if !clock.Sleep(delivery, FlushTime) {
			return false
		}
		if !s.mayFinish() {
			break
		}
		now := t.progress(s)
		if now == before {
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

// mayFinish reports whether s, which is leaving, may take its backlog for as long as it makes progress. That holds in a graceful
// stop, and if its durable object was removed.
func (s *subscriber) mayFinish() bool {
	expiry, _ := s.ctx.Value(dormant.ExpiryKey{}).(context.Context)
	return engine.IsEndedByStop(s.ctx) || expiry != nil && expiry.Err() != nil && s.ctx.Err() == nil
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
	return s.undeliveredBefore(s.last)
}

func (s *subscriber) undeliveredBefore(end int64) int {
	if s.isRemoved || s.isDone {
		return 0
	}
	n := int(end-s.next) + s.streaming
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
