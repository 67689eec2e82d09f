package vat

import (
	"context"

	"github.com/vatwork/vatwork/internal/osutil/clock"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// SubscribeLatest is like [Topic.Subscribe], for topics in which each value replaces the one before, such as a leaderboard.
// When deliver returns, it gets the newest value next, and skips those in between. So the subscriber has no backlog, and never
// fails with [ErrSlowSubscriber].
//
// Values still arrive in order, and in a durable object only after their writes have committed. If Topic.Keep is set, a new
// subscriber begins with the newest value. After Close, it gets the last one.
//
// A graceful stop or a durable object's move cancels the delivery at once, and the client should subscribe again. If the
// topic is closed, the subscriber first has a second for each of the two values that can be left. A stop reports no loss for it.
//
// Don't send one-way messages in deliver: nothing waits for them, so old values would queue in the subscriber's mailbox.
func (t *Topic[T]) SubscribeLatest(ctx context.Context, deliver func(context.Context, T) error) error {
	return t.deliverEach(ctx, &subscriber{skips: true}, deliver)
}

// skipLocked moves the subscribers of SubscribeLatest to the value that is about to be added.
func (t *Topic[T]) skipLocked() {
	if t.skipping == 0 {
		return
	}
	for _, s := range t.subscribers {
		if s.skips && !s.isLeaving {
			t.log.leave(s.next)
			s.next = t.log.join(0)
		}
	}
}

// awaitLatest is awaitBacklog for a subscriber of SubscribeLatest.
func (t *Topic[T]) awaitLatest(s *subscriber, delivery context.Context) (isUp bool) {
	isHostLeaving := func() bool { return engine.IsEndedByStop(s.ctx) || engine.IsStoreLeaving(s.ctx) }
	if isHostLeaving() && !t.hasClosed() {
		return true
	}
	for before := t.undelivered(s); clock.Sleep(delivery, topicFlush); {
		now := t.undelivered(s)
		advances := now != before && (isHostLeaving() || s.mayFinish())
		mayWait := t.hasClosed() && s.ctx.Err() == nil && !isHostLeaving() // as after a removal, when no later subscription gets the value
		if !advances && !mayWait {
			return true
		}
		before = now
	}
	return false
}
