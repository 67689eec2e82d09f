package topic

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"sync/atomic"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/errcode"
	goroutines "github.com/vatwork/vatwork/internal/base/syncutil/pool"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/core/capability/meter"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/collector"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// SubscribeOneWay implements vat.Topic.SubscribeOneWay.
func (t *Topic[T]) SubscribeOneWay(ctx context.Context, cfg Config, deliver func(context.Context, T) error) error {
	x := &topicSender[T]{isInBubble: collector.InBubble(), codes: cfg.Errors, stopped: make(chan struct{})}
	x.topicStream, x.own.sender = topicStream[T]{t, &x.own}, x
	ctx, x.deliver = t.afterCommit(ctx, &x.own, deliver)
	return t.subscribe(ctx, &x.own, cfg.Keep, x.run)
}

// A oneWaySender is a topicSender of any type.
type oneWaySender interface {
	queue()
	pending() int
}

// A topicSender sends the values of one subscription as one-way messages. It is a job for the goroutines that also run
// mailboxes, and is queued whenever its subscriber has values. So a few goroutines serve all subscribers without sleeping
// in between. A job that waits for room keeps its goroutine, and another one takes over the queue: see pool.Queue.
//
// At most one goroutine runs the job, because only the end of subscriber.isIdle queues it.
//
// With thousands of subscribers, a delivery's time goes into cache misses. So all that it reads is in this one struct.
type topicSender[T any] struct {
	topicStream[T]
	own         subscriber
	deliver     func(context.Context, T) error
	calls       deliveryContext
	tally       engine.Tally
	isInBubble  bool        // of synctest, which can't share goroutines
	hasReturned atomic.Bool // of run
	codes       *Errors

	stopped chan struct{} // is closed when the job has run for the last time, and has set these:
	step    subscriberStep
	err     error  // of deliver
	abort   func() // repeats a panic or runtime.Goexit of deliver; otherwise nil
}

// run is the rest of SubscribeOneWay. The arguments are those of Topic.subscribe.
func (x *topicSender[T]) run(ctx, delivery context.Context) error {
	x.tally.Init(x)
	x.calls = deliveryContext{
		engine.EndsWithMethod(delivery), &x.isDropped, ctx.Value(capability.GateKey{}), meter.TraceValuesOf(delivery), *callctx.OptionsOf(ctx),
	}
	x.calls.options.IsOneWay, x.calls.options.Streams = true, &x.tally
	x.queue()
	x.tally.WaitFor(&x.calls, func() {
		if <-x.stopped; x.step != deliverValue {
			x.tally.Seal()
			select {
			case <-x.tally.Done():
			case <-delivery.Done():
			}
		}
	})
	if x.isCanceled() || errors.Is(context.Cause(delivery), x.codes.Stopped) {
		x.tally.Withdraw()
	} else if ctx.Err() != nil {
		x.tally.CutOff(x.ctx)
	}
	x.hasReturned.Store(true)
	switch {
	case x.abort != nil:
		x.abort()
	case x.step == topicClosed:
		return cmp.Or(context.Cause(delivery), x.topic.reason)
	}
	return cmp.Or(context.Cause(delivery), x.err, context.Cause(ctx))
}

func (x *topicSender[T]) queue() {
	if x.isInBubble {
		go x.Do()
	} else {
		goroutines.Queue(x)
	}
}

func (x *topicSender[T]) pending() int { return x.tally.Pending() }

// Do implements pool.Job. It sends values until the subscriber has caught up.
func (x *topicSender[T]) Do() {
	hasReturned := false
	defer func() {
		if hasReturned {
			return
		}
		x.abort = runtime.Goexit
		if reason := recover(); reason != nil {
			engine.LogPanic(&x.calls, "a topic's delivery panicked", reason)
			x.abort = func() { panic(reason) }
		}
		close(x.stopped)
	}()
	x.send()
	hasReturned = true
}

func (x *topicSender[T]) send() {
	for {
		value, step := x.topic.next(x.subscriber)
		if step == awaitValue || step == awaitValueOrStream {
			return // Another goroutine may already be running the job.
		}
		var err error
		if step == deliverValue {
			err = x.deliver(&x.calls, value)
		}
		if step != deliverValue || err != nil {
			x.step, x.err = step, err
			close(x.stopped)
			return
		}
	}
}

// Failed implements engine.TallyOwner.
func (x *topicSender[T]) Failed(err error) {
	x.drop(err)
	x.topic.remove(x.subscriber)
}

// HasLeft implements engine.TallyOwner. A message's error can overtake the cancellation, so it may be the only sign. A subscriber
// whose method returns the error of a lost backend hasn't left.
func (x *topicSender[T]) HasLeft(err error) bool {
	isOfBackend := slices.ContainsFunc(fault.DetailsOf(err), func(d rpc.Detail) bool { return d.ID == errcode.ReturnedID })
	return x.isCanceled() || errors.Is(err, x.codes.Stopped) || errors.Is(err, x.codes.Revoked) ||
		exc.IsType(err, exc.Disconnected) && !isOfBackend
}

// isCanceled reports whether the subscriber has ended the subscription, as opposed to the publisher's method, actor or vat.
func (x *topicSender[T]) isCanceled() bool {
	cause := x.endOfCall()
	return errors.Is(cause, context.Canceled) || errors.Is(cause, context.DeadlineExceeded)
}

// endOfCall returns why the subscriber's call has ended, or nil. A deadline or cancellation that its method has added doesn't count.
func (x *topicSender[T]) endOfCall() error {
	m := engine.IncomingOf(x.ctx)
	switch {
	case x.ctx.Err() == nil:
		return nil
	case m != nil && context.Cause(m) != engine.ErrReturned:
		return context.Cause(m)
	case x.hasReturned.Load(): // A deferred cancel says nothing about the subscriber.
		return nil
	}
	return context.Cause(x.ctx)
}

// A deliveryContext is the context of a topicSender's messages. It answers what each of them asks without its parents.
type deliveryContext struct {
	context.Context
	isDropped *atomic.Bool // is set before Context ends
	gate      any          // the value of capability.GateKey
	trace     meter.TraceValues
	options   callctx.Options
}

func (c *deliveryContext) Err() error {
	if !c.isDropped.Load() {
		return nil
	}
	return c.Context.Err()
}

func (c *deliveryContext) Value(key any) any {
	switch key.(type) {
	case callctx.Key:
		return &c.options
	case capability.GateKey:
		return c.gate
	}
	if value, ok := c.trace.Lookup(key); ok {
		return value
	}
	return c.Context.Value(key)
}
