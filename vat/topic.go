package vat

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat/internal/engine"
)

// A Topic broadcasts values to subscribers, which may be local or remote. Each subscriber has its own backlog, so a
// slow one delays neither the publisher nor the others. The zero value is ready for use, and its methods are safe for
// concurrent use.
//
// A subscription is a running call. An actor keeps a topic in a field, and offers it with a method:
//
//	func (m *match) Spectate(ctx context.Context, s game.Spectator) error {
//		return m.moves.Subscribe(ctx, s.Moved)
//	}
//
// Subscriptions don't count toward the actor's Admission.Calls. A topic can have 65,536 of them.
type Topic[T any] struct {
	// Backlog is how many values a subscriber may fall behind before its subscription fails with ErrSlowSubscriber. 0
	// means 1,024. Set it before the first use.
	Backlog int

	mu          sync.Mutex
	subscribers map[*subscriber[T]]struct{}
}

// ErrSlowSubscriber terminates a subscription that has fallen too far behind. Values are never dropped silently.
const ErrSlowSubscriber ErrorCode = "the subscriber is too slow"

const (
	defaultBacklog = 1024        // values that a subscriber of a Topic may fall behind (see Topic.Backlog); beyond: its subscription ends
	maxSubscribers = 1 << 16     // subscribers per Topic; beyond: overloaded
	topicFlush     = time.Second // how long a subscriber has to drain its backlog when the publisher stops; beyond: its subscription ends
)

type subscriber[T any] struct {
	backlog []T           // guarded by Topic.mu
	wake    chan struct{} // has an element if backlog may have grown
	drop    context.CancelCauseFunc
}

// Publish passes value to all current subscribers. It never waits. They share the value, so don't change it afterwards.
func (t *Topic[T]) Publish(value T) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for s := range t.subscribers {
		if limit := cmp.Or(max(t.Backlog, 0), defaultBacklog); len(s.backlog) >= limit {
			s.backlog = nil
			delete(t.subscribers, s)
			s.drop(fmt.Errorf("%w: it fell %d values behind", ErrSlowSubscriber, limit))
			continue
		}
		s.backlog = append(s.backlog, value)
		select {
		case s.wake <- struct{}{}:
		default:
		}
	}
}

// Subscribers returns the number of subscribers.
func (t *Topic[T]) Subscribers() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.subscribers)
}

// Subscribe calls deliver with each value that is published from now on, one at a time and in order. If ctx belongs to
// a method, Subscribe calls [GoUntilShutdown], so the object keeps serving other calls.
//
// Subscribe returns why the subscription ended: ctx was done, the actor or its vat stopped, deliver failed, or the
// subscriber was too slow. When ctx is done, it first delivers the backlog, for up to a second, so that the last values
// of a stopping actor are not lost.
func (t *Topic[T]) Subscribe(ctx context.Context, deliver func(context.Context, T) error) error {
	delivery, drop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer drop(ErrReturned)
	s := &subscriber[T]{wake: make(chan struct{}, 1), drop: drop}
	if !t.add(s) {
		return exc.New(exc.Overloaded, "", fmt.Sprintf("the topic has %d subscribers, and allows no more", maxSubscribers))
	}
	defer t.remove(s)
	defer engine.LeaveMailbox(ctx)() // Otherwise subscribers would lock out all other callers.

	Go(ctx) // only now, so that the subscriber gets all that later calls publish
	ctx, cancel := UntilShutdown(ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		t.remove(s)
		flush := time.NewTimer(topicFlush)
		defer flush.Stop()
		select {
		case <-flush.C:
			drop(context.Cause(ctx))
		case <-delivery.Done():
		}
	})()

	for {
		hasEnded := ctx.Err() != nil
		for value, ok := t.next(s); ok && delivery.Err() == nil; value, ok = t.next(s) {
			if err := deliver(delivery, value); err != nil {
				return cmp.Or(context.Cause(delivery), err)
			}
		}
		if hasEnded || delivery.Err() != nil {
			return cmp.Or(context.Cause(delivery), context.Cause(ctx))
		}
		select {
		case <-s.wake:
		case <-ctx.Done():
		case <-delivery.Done():
		}
	}
}

func (t *Topic[T]) add(s *subscriber[T]) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.subscribers == nil {
		t.subscribers = map[*subscriber[T]]struct{}{}
	}
	if len(t.subscribers) == maxSubscribers {
		return false
	}
	t.subscribers[s] = struct{}{}
	return true
}

func (t *Topic[T]) remove(s *subscriber[T]) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.subscribers, s)
}

// next takes the oldest value of s's backlog.
func (t *Topic[T]) next(s *subscriber[T]) (value T, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(s.backlog) == 0 {
		s.backlog = nil
		return value, false
	}
	value, s.backlog[0] = s.backlog[0], value
	s.backlog = s.backlog[1:]
	return value, true
}
