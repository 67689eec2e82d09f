package engine

import (
	"context"

	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/core/dormant"
)

// A lifetime says how long a method runs, as far as a graceful stop is concerned.
type lifetime = uint32

const (
	ordinary     lifetime = iota
	subscribed            // like longLived, but only because of a topic, so it may have other work: see Engine.EndSubscriptions
	longLived             // until its caller gives up or the vat stops: see UntilShutdown
	unsubscribed          // like longLived, after a stop has ended its subscriptions. Further ones don't delay that stop.
	excused               // until the stop has ended: see ExcuseCaller
)

// lifetimeNow returns the lifetime of m, which may be nil.
func (m *Incoming) lifetimeNow() lifetime {
	if m == nil {
		return ordinary
	}
	return m.lifetime.Load()
}

// IsLongLived reports whether the method of m may run for as long as its vat does.
func (m *Incoming) IsLongLived() bool { return m.lifetimeNow() != ordinary }

// CountClosedTopic adds n to the subscriptions that the method with ctx has at closed topics.
func CountClosedTopic(ctx context.Context, n int16) {
	if m := IncomingOf(ctx); m != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.closedTopics += n
	}
}

// isFinite reports whether m, which may be nil, is delivering the rest of a closed topic, and so is going to end by itself.
func (m *Incoming) isFinite() bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.closedTopics != 0
}

// IsStoreLeaving reports whether the context of stop.WithHost has ended: the method's object moves, or its store closes.
func IsStoreLeaving(ctx context.Context) bool {
	stopping := stop.HostOf(ctx)
	return stopping != nil && stopping.Err() != nil
}

// UntilShutdown returns a context that also ends when the vat begins to shut down, when the context of stop.WithHost ends, or when the
// object is removed or replaced. ctx is the context of a method, which identifies the vat and the object.
func UntilShutdown(ctx context.Context) (context.Context, context.CancelFunc) {
	return untilShutdown(ctx, longLived)
}

// WhileSubscribed is like UntilShutdown, for a subscription. That doesn't ask a stop to cancel the rest of the method.
func WhileSubscribed(ctx context.Context) (context.Context, context.CancelFunc) {
	return untilShutdown(ctx, subscribed)
}

// extendLifetime gives m at least the lifetime to.
func (m *Incoming) extendLifetime(to lifetime) {
	for now := m.lifetime.Load(); now < to && !m.lifetime.CompareAndSwap(now, to); {
		now = m.lifetime.Load()
	}
}

func untilShutdown(ctx context.Context, lasts lifetime) (context.Context, context.CancelFunc) {
	until, cancel := context.WithCancelCause(ctx)
	var ends []func() bool
	endWith := func(other context.Context) {
		if other != nil {
			ends = append(ends, context.AfterFunc(other, func() { cancel(context.Cause(other)) }))
		}
	}
	stopping := stop.HostOf(ctx)
	endWith(stopping)
	expiry, _ := ctx.Value(dormant.ExpiryKey{}).(context.Context)
	if expiry != nil { // A store that stops also expires its objects. Its reason counts, whichever goroutine runs first.
		ends = append(ends, context.AfterFunc(expiry, func() {
			if stopping == nil || stopping.Err() == nil {
				cancel(context.Cause(expiry))
			}
		}))
	}
	if m := IncomingOf(ctx); m != nil {
		m.extendLifetime(lasts)
		m.endIfLeft()
	}
	if m, ok := ctx.Value(MethodKey{}).(Method); ok {
		e, _ := m.Serving()
		endWith(e.Stopping())
		endWith(m.Life())
	}
	return until, func() {
		for _, stop := range ends {
			stop()
		}
		cancel(nil)
	}
}

// IsEndedByStop reports whether a graceful stop is ending the subscription with ctx, and the subscriber still wants its values.
func IsEndedByStop(ctx context.Context) bool {
	m := IncomingOf(ctx)
	if m == nil || !m.e.IsDraining() {
		return false
	}
	m.mu.Lock()
	isLeft := m.isLeft // A reconnecting reference leaves a stopping host.
	m.mu.Unlock()
	return isLeft || m.Err() == nil
}

// CountDropped counts values that the subscription with ctx is about to drop, if IsEndedByStop.
func CountDropped(ctx context.Context, values int) {
	if IsEndedByStop(ctx) {
		IncomingOf(ctx).e.drain.stopper.TopicDropped(values)
	}
}
