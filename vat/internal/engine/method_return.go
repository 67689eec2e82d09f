package engine

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// This file has the rule that a method which returns nil cancels nothing. It covers what the method has sent without waiting for it:
// calls that return references, stream items, and the function of Start. Their contexts end when the method returns, or just before
// that by a deferred cancel, in the method or in an interceptor. So the method's outcome decides whether such an end counts.

// An epilogue is what remains to be done when a method has returned. Most methods have none.
type epilogue struct {
	unbind func() bool // see Incoming.bind; may be nil
	tail   *tailCall   // belongs to the method; may be nil

	awaitsTail atomic.Bool // The method waits for the results of its tail call.

	mu            sync.Mutex     // guards what follows, and the contexts
	contexts      []*sendContext // that have yet to be classified
	isPastHandler bool           // The program's method has returned. Its interceptors or its commit may still run.
	isOver        bool
	hasFailed     bool
}

func (m *Incoming) needEpilogue() *epilogue {
	if m.epilogue.Load() == nil {
		m.epilogue.CompareAndSwap(nil, new(epilogue))
	}
	return m.epilogue.Load()
}

// Returned must get the error of the program's method, and returns what interceptors and the caller get in its place.
func (m *Incoming) Returned(err error) error {
	x := m.epilogue.Load()
	if x != nil {
		x.mu.Lock()
		x.isPastHandler = true
		x.mu.Unlock()
	}
	if err == nil {
		return nil
	}
	if err = errcode.Safe(err); m.Err() != nil || isOwn(m.call.Method) || IsRefusal(err) { // Then the codes do describe the caller's call.
		return err
	}
	return fault.PassedOn(err, x != nil && x.awaitsTail.Load())
}

// isOwn reports whether m is a method of the runtime.
func isOwn(m rpc.Method) bool { return m.IsRuntime() || capability.IsOwn(m.Interface) }

// recordOutcome is called once, before the context of m ends.
func (m *Incoming) recordOutcome(err error) {
	if err == nil && m.epilogue.Load() == nil {
		return
	}
	x := m.needEpilogue()
	x.mu.Lock()
	defer x.mu.Unlock()
	x.classifyLocked()
	x.contexts, x.isOver, x.hasFailed = nil, true, err != nil
}

// hasFailed reports whether m, whose context has ended, has returned an error or was interrupted.
func (m *Incoming) hasFailed() bool {
	if x := m.epilogue.Load(); x != nil {
		x.mu.Lock()
		defer x.mu.Unlock()
		if x.hasFailed {
			return true
		}
	}
	return m.interruption() != nil
}

// A sendContext is a context with which a method has sent something.
type sendContext struct {
	method *Incoming
	done   <-chan struct{}
	isLate bool // The method was over when the context was used.

	// isEarly means that the context has ended before the method. One that ends later was detached from the method, and its
	// cancellation is deliberate.
	isEarly bool
}

// sendContextOf returns the record of ctx, or nil if that belongs to no method or never ends.
func sendContextOf(ctx context.Context) *sendContext {
	m := IncomingOf(ctx)
	if m == nil || ctx.Done() == nil {
		return nil
	}
	x, done := m.needEpilogue(), ctx.Done()
	isOver := m.Err() != nil
	x.mu.Lock()
	defer x.mu.Unlock()
	if n := len(x.contexts); n > 0 && x.contexts[n-1].done == done {
		return x.contexts[n-1]
	}
	o := &sendContext{method: m, done: done, isLate: isOver || x.isOver}
	if !o.isLate {
		if len(x.contexts) == cap(x.contexts) {
			x.classifyLocked()
			x.contexts = slices.Grow(x.contexts, len(x.contexts))
		}
		x.contexts = append(x.contexts, o)
	}
	return o
}

// classifyLocked removes the contexts that have ended.
func (x *epilogue) classifyLocked() {
	x.contexts = slices.DeleteFunc(x.contexts, func(o *sendContext) bool {
		select {
		case <-o.done:
			o.isEarly = true
		default:
		}
		return o.isEarly
	})
}

// mayOutlast reports whether the end of ctx may be due to the return of o's method. o may be nil.
func (o *sendContext) mayOutlast(ctx context.Context) bool {
	if o == nil {
		return false
	}
	cause := context.Cause(ctx)
	if cause != ErrReturned && cause != context.Canceled {
		return false
	}
	return o.method.Err() == nil || !o.method.hasFailed() && (cause == ErrReturned || o.endedEarly())
}

func (o *sendContext) endedEarly() bool {
	x := o.method.epilogue.Load()
	x.mu.Lock()
	defer x.mu.Unlock()
	return o.isEarly
}

func (o *sendContext) isPastHandler() bool {
	x := o.method.epilogue.Load()
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.isPastHandler || x.isOver
}

// cancelDelay tells a deferred cancel from a deliberate one, which Go doesn't reveal. It counts only while the method's own code runs.
const cancelDelay = 100 * time.Millisecond // before a method's own cancel takes effect; beyond: it does, even if the method then returns nil

// outlast stands in for ctx, for which mayOutlast holds. It returns the reason to cancel after all, or nil once done is closed. Closing
// isAwaited, which may be nil, makes the cancellation deliberate at once.
func (o *sendContext) outlast(ctx context.Context, done, isAwaited <-chan struct{}) error {
	var delay, deadline <-chan time.Time
	var revoked <-chan struct{}
	cause, m := context.Cause(ctx), o.method
	if cause != ErrReturned {
		delay = time.After(cancelDelay)
	}
	if at, ok := ctx.Deadline(); ok {
		deadline = time.After(time.Until(at))
	}
	if m.bound != nil {
		revoked = m.bound.Done()
	}
	for ended := m.Done(); ; {
		select {
		case <-done:
			return nil
		case <-deadline:
			return context.DeadlineExceeded
		case <-revoked:
			return context.Cause(m.bound)
		case <-ended:
			if m.hasFailed() {
				return context.Cause(m)
			}
			if cause != ErrReturned && !o.endedEarly() {
				return cause
			}
			ended, delay, isAwaited = nil, nil, nil
			continue
		case <-delay:
		case <-isAwaited:
		}
		if cause != ErrReturned && !o.isPastHandler() {
			return cause
		}
		delay, isAwaited = nil, nil
	}
}

// isItem reports whether c is a stream item of either kind of code.
func (c *Call) isItem() bool { return c.mode == streamed || c.raw != nil && c.raw.Stream != nil }

// outlastsContext is called in a turn when the context of c has ended. It reports whether c goes on.
func (c SentCall) outlastsContext() bool {
	switch cause := context.Cause(c.ctx); {
	case c.phase == kept, c.isItem() && cause == ErrReturned: // Items even outlast a method's error.
	case isPastDeadline(c.ctx), !c.sentWith.mayOutlast(c.ctx):
		return false
	case c.isWaiting.Load() && cause != ErrReturned && !c.sentWith.isPastHandler():
		return false
	default:
		c.followMethod()
	}
	c.phase = kept
	return true
}

// followMethod gives c up if its method fails, or its deadline passes.
func (c SentCall) followMethod() {
	o, ctx, done := c.sentWith, c.ctx, make(chan struct{})
	if _, hasDeadline := ctx.Deadline(); !hasDeadline && o.method.bound == nil && o.method.Err() != nil && o.mayOutlast(ctx) {
		return
	}
	c.receipt.onEnd = Both(c.receipt.onEnd, func(error) { close(done) })
	go func() {
		if cause := o.outlast(ctx, done, nil); cause != nil {
			c.e.Loop.Do(turns.Func(func() {
				if !c.isOver() {
					c.giveUp(fault.CauseError(cause))
				}
			}))
		}
	}()
}
