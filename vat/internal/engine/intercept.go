package engine

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A call passes the interceptors of its reference, then the meter and the hooks, and then the interceptors of its vat. Each chain
// of interceptors interrupts prepare, and its next function dispatches the call again. After the last chain it is an ordinary call.

// An AroundSend is a chain of client interceptors: see vat.ClientInterceptor.
type AroundSend func(ctx context.Context, m capnp.Method, kind CallKind, next func(context.Context) error) error

// Intercept sets the interceptors of r, which nobody else has yet, to around, followed by those of inner. inner may be null.
func (r *Ref) Intercept(around AroundSend, inner *Ref) {
	r.around = around
	if inner == nil || inner.around == nil {
		return
	}
	rest := inner.around
	r.around = func(ctx context.Context, m capnp.Method, kind CallKind, next func(context.Context) error) error {
		return around(ctx, m, kind, func(ctx context.Context) error { return rest(ctx, m, kind, next) })
	}
}

// A layer says which interceptors a call has passed.
type layer uint8

const (
	passedNone layer = iota
	passedRef        // those of its reference
	passedAll        // those of its vat, too. The meter and the hooks have seen it before them.
	stopped          // An interceptor has refused a call that doesn't block.
)

// isIntercepted reports whether c has yet to pass interceptors.
func (c *Call) isIntercepted() bool {
	return (c.e.AroundSend != nil && c.passed < passedAll || c.to.around != nil && c.passed == passedNone) && c.isOfProgram() && !c.isDelivery
}

// isOfProgram reports whether local code has made c as a call of a method. Hooks, interceptors and the meter see only such calls.
func (c *Call) isOfProgram() bool { return !c.hasFunction() && (c.raw == nil || !c.raw.IsForwarded) }

var (
	errIntercepted = errors.New("the call has to pass interceptors") // from prepare to dispatch
	errNotPassed   = errors.New("a client interceptor returned nil without calling next")
	errLateNext    = errors.New("a client interceptor called next after it had returned")
	errSentOnce    = errors.New("a client interceptor called next twice for a call that doesn't block: check ClientCall.IsBlocking")
)

// intercept is dispatch for a call that has yet to pass interceptors.
func (c *Call) intercept(ctx context.Context, o *callctx.Options) error {
	around := c.to.around
	if around != nil && c.passed == passedNone {
		c.passed = passedRef
	} else {
		around, c.passed = c.e.AroundSend, passedAll
		if c.e.IsObservingCalls() {
			meteredCall{c}.observe()
		}
	}
	c.detach()
	kind, given := c.kind(), callctx.WithoutStart(withoutTail(c.ctx))
	if kind.IsBlocking {
		return c.sendAttempts(around, given, kind)
	}
	isPassed, err := c.e.passOnce(around, given, *c.method, kind, func(passed context.Context) error {
		c.adoptContext(c.outlive(passed, given))
		if err := c.dispatch(ctx, o); err != nil {
			return c.explain(fault.Unsent(err))
		}
		return nil // c may have ended.
	})
	if !isPassed {
		c.passed = stopped
	}
	return err
}

// kind describes c for hooks and interceptors. Later calls rely on their order after a tail call, and after one in vat.Start, so
// neither may be sent again. Nor may a call that follows a stream: the first attempt would take the stream's error.
func (c *Call) kind() CallKind {
	_, isTail := c.ctx.(tailContext)
	kind := CallKind{IsTail: c.tailOf() != nil}
	kind.IsBlocking = c.mode == blocking && !isTail && c.options.Sent == nil && c.link() == nil && len(c.pipelined) == 0
	if c.raw != nil {
		kind.Stream = c.raw.Stream
	} else if c.mode == streamed {
		kind.Stream = c.to.stream()
	}
	return kind
}

// adoptContext gives c the context that an interceptor has passed on. That may be a new one, so c keeps what only the runtime has put
// into the old one.
func (c *Call) adoptContext(ctx context.Context) {
	if page, isOfPage := c.ctx.Value(capability.GateKey{}).(capability.PageCall); isOfPage {
		ctx = context.WithValue(ctx, capability.GateKey{}, page)
	}
	own, options := c.options, callctx.OptionsOf(ctx)
	if options != own && (own.Streams != nil || own.Sent != nil || own.Rerunnable != nil || options.IsOneWay != own.IsOneWay) {
		ctx = callctx.WithOptions(ctx, func(o *callctx.Options) {
			o.Streams, o.Sent, o.IsOneWay, o.IsTry = own.Streams, own.Sent, own.IsOneWay, own.IsTry
			o.Rerunnable = own.Rerunnable
		})
		options = callctx.OptionsOf(ctx)
	}
	if t, isTail := c.ctx.(tailContext); isTail {
		t.Context, t.isWithheld = ctx, t.isWithheld || IncomingOf(ctx) != t.method
		t.isAwaited = t.isAwaited || c.mode == blocking && endsBefore(ctx, t.method)
		ctx = t
	}
	c.ctx, c.options = ctx, options
}

// outlive returns the context for a call that goes on after its interceptor has returned, and has probably canceled passed. The
// result has the values and the deadline of passed, and is canceled with given. A one-way message has no deadline.
func (c *Call) outlive(passed, given context.Context) context.Context {
	if passed.Done() == given.Done() || passed.Err() != nil {
		return passed
	}
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(passed))
	stopTimer := context.CancelFunc(func() {})
	if deadline, ok := passed.Deadline(); ok && c.mode != posted && c.options.OneWayItem == nil {
		ctx, stopTimer = context.WithDeadline(ctx, deadline)
	}
	stop := context.AfterFunc(given, func() {
		if !isPastDeadline(ctx) {
			cancel(context.Cause(given))
		}
	})
	c.receipt.onEnd = Both(c.receipt.onEnd, func(error) {
		stop()
		cancel(ErrReturned) // With another cause, a failed stream item would count as canceled, and be no dead letter.
		stopTimer()
	})
	return ctx
}

// A passage is the next function for a call that is sent once. Interceptors may call it on any goroutine.
type passage struct {
	mu     sync.Mutex
	send   func(context.Context) error // nil once it has run
	err    error                       // of send
	isOver bool                        // The interceptors have returned.
}

// passOnce runs around, which may be nil, and lets it call send once. If that succeeds, the call stands, whatever around returns.
// The first result reports whether send has run.
func (e *Engine) passOnce(around AroundSend, ctx context.Context, m capnp.Method, kind CallKind, send func(context.Context) error) (bool, error) {
	if around == nil {
		return true, send(ctx)
	}
	p := &passage{send: send}
	err := around(ctx, m, kind, p.next)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch p.isOver = true; {
	case p.send != nil:
		return false, cmp.Or(err, errNotPassed)
	case p.err != nil && (err == nil || errors.Is(err, errSentOnce)):
		return true, p.err
	case p.err != nil:
		return true, err
	case err != nil:
		e.Logger.Warn("a client interceptor failed after it had sent a call that doesn't block, so the call goes on", "method", m.String(), "err", err)
	}
	return true, nil
}

func (p *passage) next(ctx context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch send := p.send; {
	case p.isOver:
		return errLateNext
	case send == nil:
		return errSentOnce
	case ctx == nil:
		return ErrNilContext
	default:
		p.send = nil
		p.err = send(ctx)
		return p.err
	}
}

// attempts is the next function for a blocking call. The call itself is never sent: each attempt is a copy of it. Interceptors may
// make attempts on any goroutine, also at the same time.
type attempts struct {
	mu         sync.Mutex
	call       *Call // nil once the interceptors have returned
	succeeded  *Call // the last attempt that has, or nil
	err        error // of the last one that has failed
	mayHaveRun int   // attempts that are not known to have failed before their method began
}

// sendAttempts runs around for a blocking call, and sets its outcome.
func (c *Call) sendAttempts(around AroundSend, ctx context.Context, kind CallKind) error {
	all := &attempts{call: c}
	err := around(ctx, *c.method, kind, all.next)
	all.mu.Lock()
	all.call = nil // Nothing writes to all from here on.
	all.mu.Unlock()
	switch {
	case err == nil && all.succeeded != nil:
		c.attempt = all.succeeded
	case all.mayHaveRun == 0:
		return cmp.Or(err, all.err, errNotPassed)
	default:
		c.err = fault.MayHaveRun(cmp.Or(err, all.err, errNotPassed))
		if all.succeeded != nil {
			all.succeeded.End()
		}
	}
	c.paramContent().Release()
	c.local.Content, c.phase = nil, over
	c.report()
	return nil
}

func (all *attempts) next(ctx context.Context) error {
	a, err := all.begin(ctx)
	if err != nil {
		return err
	}
	a.sendAndWait()
	err = a.failure()
	if unused := all.end(a, err); unused != nil {
		unused.End()
	}
	return err
}

// begin returns a copy of the call for ctx.
func (all *attempts) begin(ctx context.Context) (*Call, error) {
	all.mu.Lock()
	defer all.mu.Unlock()
	c := all.call
	if c == nil {
		return nil, errLateNext
	}
	if ctx == nil {
		return nil, ErrNilContext
	}
	all.mayHaveRun++
	a := begin(&spareCalls, c.ctx, c.options, c.to, c.method, c.root.Size(), len(c.paramContent().Segment()))
	a.passed, a.isUntraced, a.params.Table = c.passed, c.isUntraced, c.params.Table
	a.params.Refs = slices.Clone(c.params.Refs)
	a.params.Fail(a.paramContent().Overwrite(c.paramContent()))
	a.adoptContext(ctx)
	return a, nil
}

// end records the outcome of the attempt a. It returns an attempt whose results nobody needs, or nil.
func (all *attempts) end(a *Call, err error) (unused *Call) {
	all.mu.Lock()
	defer all.mu.Unlock()
	switch {
	case all.call == nil:
	case err == nil:
		a, all.succeeded = all.succeeded, a
	default:
		if all.err = err; errors.Is(err, errcode.Code(rpc.NotRun)) {
			all.mayHaveRun--
		}
	}
	return a
}
