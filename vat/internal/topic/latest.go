package topic

import (
	"context"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// SubscribeLatest implements vat.Topic.SubscribeLatest.
func (t *Topic[T]) SubscribeLatest(ctx context.Context, cfg Config, deliver func(context.Context, T) error) error {
	return t.deliverEach(ctx, &subscriber{skips: true}, cfg.Keep, deliver)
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
	for before := t.undelivered(s); clock.Sleep(delivery, FlushTime); {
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
