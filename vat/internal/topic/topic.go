package topic

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// Config holds the settings of a vat.Topic. That type has no constructor, so it passes them with each call.
type Config struct {
	Backlog, Keep int
	Errors        *Errors
}

// Errors holds the codes that topics use. Package vat supplies them, because their type must be vat.ErrorCode.
type Errors struct {
	Slow    error // vat.ErrSlowSubscriber
	Stopped error // The subscriber has left the loop of vat.Receive.
	Revoked error // vat.Revoked
}

// A Topic is the state of a vat.Topic. The zero value is ready for use. mu guards all fields.
type Topic[T any] struct {
	mu          sync.Mutex
	log         topicLog[T]
	keep        int // Config.Keep
	subscribers []*subscriber
	leaving     int       // subscribers that only drain their backlog
	skipping    int       // subscribers of SubscribeLatest
	idle        int       // subscribers that wait for a value
	checkedAt   time.Time // of the latest check for stalled subscribers
	cancels     uint64    // engine.CanceledSubscriptions at the latest check for canceled subscribers
	isClosed    bool
	reason      error // of Close
}

const (
	defaultBacklog = 1 << 16          // values that a subscriber of a Topic may fall behind (see Topic.Backlog); beyond: its subscription ends
	backlogBytes   = 128 << 20        // bytes of those values; beyond: its subscription ends
	stalledBacklog = 1024             // values that a stalled subscriber of a Topic may fall behind; beyond: its subscription ends
	topicStall     = 10 * time.Second // how long a subscriber may take no value before it counts as stalled; beyond: stalledBacklog applies
	maxSubscribers = 1 << 16          // subscribers per Topic; beyond: overloaded
	FlushTime      = time.Second      // how long a subscriber has to drain its backlog when the publisher stops, or to take the next value in a graceful stop; beyond: its subscription ends
)

// A subscriber is a reader of a topic's log. Topic.mu guards its fields. The numbers are positions in the log.
type subscriber struct {
	next      int64 // of the value to deliver next
	joined    int64 // of the first value that was published after it joined
	last      int64 // where it stops, if isLeaving
	streaming int   // deliveries that are streaming calls, and have not ended
	taken     int64 // after the value that is being delivered; only the deliveries use it, so they need no lock
	skips     bool  // for SubscribeLatest; never changes
	isLeaving bool
	isRemoved bool
	isIdle    bool
	isDone    bool // it has taken its last value, and delivered it
	isStalled bool // it was far behind at the latest check, and has taken no value since
	index     int  // in Topic.subscribers

	// These need no lock. When isIdle ends, sender is queued, or else wake gets an element.
	isDropped atomic.Bool
	batched   atomic.Pointer[engine.Ref] // of the latest delivery that was part of a batch
	sender    oneWaySender               // nil for Subscribe
	nextWoken *subscriber                // belongs to whoever has ended isIdle
	wake      chan struct{}
	ctx       context.Context         // of Subscribe
	cancel    context.CancelCauseFunc // of the deliveries' context
}

// drop cancels the deliveries of s.
func (s *subscriber) drop(cause error) {
	s.isDropped.Store(true)
	s.cancel(cause)
}

// Publish implements vat.Topic.Publish.
func (t *Topic[T]) Publish(cfg Config, value T) {
	size := 0
	if cfg.Backlog <= 0 {
		size = sizeOf(value)
	}
	var woken *subscriber
	t.mu.Lock()
	if !t.isClosed {
		t.keep = cfg.Keep
		t.leaveCanceledLocked()
		t.dropSlowLocked(cfg)
		t.skipLocked()
		t.log.add(value, size)
		t.log.trim(t.keep)
		woken = t.takeIdleLocked()
	}
	t.mu.Unlock()
	woken.resumeAll()
}

// Close implements vat.Topic.Close.
func (t *Topic[T]) Close(reason error) {
	t.mu.Lock()
	if !t.isClosed {
		t.isClosed, t.reason = true, reason
		for _, s := range t.subscribers {
			engine.CountClosedTopic(s.ctx, 1)
		}
	}
	woken := t.takeIdleLocked()
	t.mu.Unlock()
	woken.resumeAll()
}

// Subscribers implements vat.Topic.Subscribers.
func (t *Topic[T]) Subscribers() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.subscribers) - t.leaving
}

// Subscribe implements vat.Topic.Subscribe.
func (t *Topic[T]) Subscribe(ctx context.Context, cfg Config, deliver func(context.Context, T) error) error {
	return t.deliverEach(ctx, new(subscriber), cfg.Keep, deliver)
}

// deliverEach runs the subscription of s on the caller's goroutine.
func (t *Topic[T]) deliverEach(ctx context.Context, s *subscriber, keep int, deliver func(context.Context, T) error) error {
	s.wake = make(chan struct{}, 1)
	ctx, deliver = t.afterCommit(ctx, s, deliver)
	return t.subscribe(ctx, s, keep, func(ctx, delivery context.Context) error {
		stream := topicStream[T]{t, s}
		calls := callctx.WithOptions(engine.EndsWithMethod(delivery), func(o *callctx.Options) { o.Streams = stream })
		for {
			switch value, step := t.next(s); step {
			case deliverValue:
				if err := deliver(calls, value); err != nil {
					return cmp.Or(context.Cause(delivery), err)
				}
			case awaitValue:
				<-s.wake
			case awaitValueOrStream:
				engine.AwaitStreams(calls, stream, s.wake)
			case topicClosed:
				return t.reason // It no longer changes.
			case subscriberLeft:
				return cmp.Or(context.Cause(delivery), context.Cause(ctx))
			}
		}
	})
}

// subscribe adds s for as long as run delivers its values. The ctx that run gets is done when the subscriber
// should leave after its backlog, and delivery when it must stop at once.
func (t *Topic[T]) subscribe(ctx context.Context, s *subscriber, keep int, run func(ctx, delivery context.Context) error) error {
	var delivery context.Context
	s.ctx = ctx
	// The values come from their publishers, so they are no nested calls of the subscriber.
	delivery, s.cancel = context.WithCancelCause(context.WithoutCancel(callctx.WithRerunnable(ctx, nil)))
	defer s.drop(engine.ErrReturned)
	if !t.add(s, keep) {
		return exc.New(exc.Overloaded, "", fmt.Sprintf("the topic has %d subscribers, and allows no more", maxSubscribers))
	}
	defer t.remove(s)
	defer engine.LeaveMailbox(ctx)() // Otherwise subscribers would lock out all other callers.
	m := engine.IncomingOf(ctx)
	if m != nil && m.Err() != nil && ctx.Err() != nil {
		return context.Cause(ctx) // The call may have been revoked before the kept values were published.
	}
	if m != nil {
		defer m.AddBacklog(&backlog[T]{topic: t, subscriber: s})()
	}

	engine.Go(ctx) // only now, so that the subscriber gets all that later calls publish
	ctx, cancel := engine.WhileSubscribed(ctx)
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		t.leave(s)
		if t.awaitBacklog(s, delivery) {
			if !s.skips {
				engine.CountDropped(s.ctx, t.undelivered(s))
			}
			s.drop(context.Cause(ctx))
			t.remove(s)
		}
	})()
	return run(ctx, delivery)
}

// A subscriberStep is what a subscriber does next.
type subscriberStep uint8

const (
	deliverValue subscriberStep = iota
	awaitValue
	awaitValueOrStream // Streaming deliveries are under way, and the subscription can't end before them.
	topicClosed
	subscriberLeft
)

// next returns the next step of s, and takes its next value if that is deliverValue.
func (t *Topic[T]) next(s *subscriber) (value T, _ subscriberStep) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch isAtEnd, isAtLast := s.next == t.log.end(), s.isLeaving && s.next == s.last; {
	case s.isRemoved:
		return value, subscriberLeft
	case isAtEnd && t.isClosed && s.streaming == 0:
		s.isDone = true
		return value, topicClosed
	case isAtLast && s.streaming == 0:
		s.isDone = true
		return value, subscriberLeft
	case isAtEnd, isAtLast, s.skips && s.streaming > 0: // A stream's window would be a backlog.
		s.isIdle = true
		t.idle++
		if s.streaming > 0 {
			return value, awaitValueOrStream
		}
		return value, awaitValue
	}
	value = t.log.read(s.next)
	s.next, s.isStalled = s.next+1, false
	s.taken = s.next
	t.log.trim(t.keep)
	return value, deliverValue
}

// A topicStream makes a subscription wait for the deliveries that are streaming calls, and end with the first failure.
type topicStream[T any] struct {
	topic *Topic[T]
	*subscriber
}

// Began implements callctx.StreamObserver.
func (x topicStream[T]) Began() {
	x.topic.mu.Lock()
	defer x.topic.mu.Unlock()
	x.streaming++
}

// Advanced implements callctx.StreamObserver.
func (x topicStream[T]) Advanced() {
	x.topic.mu.Lock()
	defer x.topic.mu.Unlock()
	x.isStalled = false
}

// Batched records the reference whose receiver a stop has to ask for its progress.
func (x topicStream[T]) Batched(r *engine.Ref) {
	if x.batched.Load() != r {
		x.batched.Store(r)
	}
}

// Ended implements callctx.StreamObserver.
func (x topicStream[T]) Ended(err error) {
	x.topic.mu.Lock()
	defer x.topic.mu.Unlock()
	if x.streaming--; err != nil {
		x.drop(err)
		x.topic.removeLocked(x.subscriber)
	} else if x.streaming == 0 {
		x.topic.wakeLocked(x.subscriber)
	}
}

func (t *Topic[T]) add(s *subscriber, keep int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.subscribers)-t.leaving == maxSubscribers {
		return false
	}
	s.index, t.subscribers = len(t.subscribers), append(t.subscribers, s)
	t.keep = keep
	if s.skips {
		keep = min(keep, 1)
		t.skipping++
	}
	s.next, s.joined = t.log.join(keep), t.log.end()
	if t.isClosed {
		engine.CountClosedTopic(s.ctx, 1)
	}
	return true
}

// leave makes s stop after the values that have been published so far.
func (t *Topic[T]) leave(s *subscriber) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leaveLocked(s)
}

func (t *Topic[T]) leaveLocked(s *subscriber) {
	if !s.isRemoved && !s.isLeaving {
		s.isLeaving, s.last = true, t.log.end()
		t.leaving++
		t.wakeLocked(s)
	}
}

// leaveCanceledLocked keeps the next value from subscribers whose call was canceled. They leave by themselves, too, but on
// another goroutine, which may run only after Revoke has returned.
func (t *Topic[T]) leaveCanceledLocked() {
	cancels := engine.CanceledSubscriptions()
	if cancels == t.cancels {
		return
	}
	t.cancels = cancels
	for _, s := range t.subscribers {
		if s.ctx.Err() != nil {
			t.leaveLocked(s)
		}
	}
}

func (t *Topic[T]) remove(s *subscriber) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.removeLocked(s)
}

func (t *Topic[T]) removeLocked(s *subscriber) {
	if s.isRemoved {
		return
	}
	if s.isRemoved = true; s.isLeaving {
		t.leaving--
	}
	if t.isClosed {
		engine.CountClosedTopic(s.ctx, -1)
	}
	if s.skips {
		t.skipping--
	}
	last := len(t.subscribers) - 1
	t.subscribers[last].index = s.index
	t.subscribers[s.index], t.subscribers[last] = t.subscribers[last], nil
	t.subscribers = t.subscribers[:last]
	t.log.leave(s.next)
	t.log.trim(t.keep)
	t.wakeLocked(s)
}

// dropSlowLocked ends the subscriptions that have no room for another value.
func (t *Topic[T]) dropSlowLocked(cfg Config) {
	limit, stored := int64(cmp.Or(max(cfg.Backlog, 0), defaultBacklog)), int64(len(t.log.entries))
	checksStalls := cfg.Backlog <= 0 && stored >= stalledBacklog && time.Since(t.checkedAt) >= topicStall
	if checksStalls {
		t.checkedAt = time.Now()
	} else if stored < limit && t.log.bytesFrom(t.log.first) < backlogBytes {
		return
	}
	for _, s := range slices.Backward(t.subscribers) { // Removing one moves the last to its place.
		from := max(s.next, s.joined)
		switch behind, bytes := t.log.end()-from, t.log.bytesFrom(from); {
		case s.skips:
		case behind >= limit || checksStalls && s.isStalled:
			s.drop(fmt.Errorf("%w: it fell %d values behind", cfg.Errors.Slow, behind))
			t.removeLocked(s)
		case behind > 1 && bytes >= backlogBytes:
			s.drop(fmt.Errorf("%w: it fell %d values with %d MiB behind, and the limit is %d MiB", cfg.Errors.Slow, behind, bytes>>20, backlogBytes>>20))
			t.removeLocked(s)
		case checksStalls:
			s.isStalled = behind >= stalledBacklog
		}
	}
}

// takeIdleLocked returns a list of the idle subscribers, which the caller must resume after unlocking. Otherwise each would
// block on the mutex at once, and one-way subscribers would then take a new goroutine each.
func (t *Topic[T]) takeIdleLocked() (first *subscriber) {
	for i := len(t.subscribers) - 1; t.idle > 0; i-- {
		if s := t.subscribers[i]; s.isIdle {
			s.isIdle, s.nextWoken, first = false, first, s
			t.idle--
		}
	}
	return first
}

func (t *Topic[T]) wakeLocked(s *subscriber) {
	if s.isIdle {
		s.isIdle = false
		t.idle--
		s.resume()
	}
}

// resumeAll resumes a list of subscribers, which may be nil.
func (s *subscriber) resumeAll() {
	for s != nil {
		next := s.nextWoken
		s.nextWoken = nil
		s.resume()
		s = next
	}
}

func (s *subscriber) resume() {
	if s.sender != nil {
		s.sender.queue()
	} else {
		s.wake <- struct{}{}
	}
}
