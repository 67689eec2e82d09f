package engine

import (
	"context"
	"errors"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/core/capability/meter"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file reports calls to Config.Meter and Config.OnCall: the caller's side from prepare to return, and the receiver's
// side around the method.

// meterForCall returns the entry that counts sent calls of m, or nil. A health check that succeeds can look like a failed call.
func (e *Engine) meterForCall(m *capnp.Method) *meter.Method {
	if i := m.InterfaceID; e.Meter == nil || i == builtin.Watched || i == builtin.Serving {
		return nil
	}
	return e.Meter.Method(m)
}

// A meteredCall is the caller's side of a call, as the meter and the hooks see it.
type meteredCall struct{ *Call }

// observe begins to measure c, and calls the hooks. Both may replace its context.
func (c meteredCall) observe() {
	kind := c.kind()
	var t meter.Trace
	x, isChained := c.e.meterForCall(c.method), false
	if c.isInChain() {
		t, isChained = c.chainTrace()
	} else if x != nil {
		t = meter.TraceOf(c.ctx)
	}
	if isChained && t.HasIDs() {
		c.setContext(t.AddTo(c.ctx))
	}
	if x != nil {
		var span meter.Span
		t, span = startCall(c.ctx, x, t, kind)
		c.isUntraced = t.IsUntraced || c.mode == posted && t.HasIDs() && !t.IsSampled()
		if t.HasIDs() && !c.isUntraced || c.isUntraced && kind.IsTail {
			c.setContext(withTrace(c.ctx, t))
		}
		if !span.IsZero() {
			c.receipt.onEnd = endCall(x, span)
		} else if !kind.IsTail {
			c.receipt.meter, c.receipt.began = x, c.e.Uptime()
		}
	}
	if c.e.OnCall != nil && !c.isDelivery {
		c.detach()
		ctx, onEnd := c.e.OnCall(withoutTail(c.ctx), *c.method, kind)
		c.setContext(ctx)
		c.receipt.onEnd = Both(onEnd, c.receipt.onEnd)
		if isChained && !t.IsUntraced { // The hook may be the tracer.
			t = meter.TraceOf(ctx)
		}
	}
	if isChained {
		c.passTrace(t)
	}
}

// setContext replaces the context of c with one that was derived from it.
func (c meteredCall) setContext(ctx context.Context) {
	c.ctx, c.options = keepTail(ctx, c.ctx), callctx.OptionsOf(ctx)
}

// MeterCall reports a sent call to x, in the manner of an OnCall.
func MeterCall(ctx context.Context, x *meter.Method, kind CallKind) (context.Context, func(error)) {
	t, span := startCall(ctx, x, meter.TraceOf(ctx), kind)
	if kind.IsTail {
		return withTrace(ctx, t), nil
	}
	return withTrace(ctx, t), endCall(x, span)
}

// startCall begins the client span of a call, if it gets one. A tail call doesn't, because its results bypass the vat.
func startCall(ctx context.Context, x *meter.Method, parent meter.Trace, kind CallKind) (meter.Trace, meter.Span) {
	switch {
	case kind.IsTail || !x.MayTrace(parent):
		return parent, meter.Span{}
	case kind.Stream != nil:
		return x.Start(ctx, parent, meter.Client, kind.Stream)
	}
	return x.Start(ctx, parent, meter.Client, nil)
}

func endCall(x *meter.Method, span meter.Span) func(error) {
	began := time.Now()
	return func(err error) { x.End(meter.Client, span, time.Since(began), err) }
}

// withTrace adds t to ctx, and to the metadata of its calls.
func withTrace(ctx context.Context, t meter.Trace) context.Context {
	switch {
	case t.HasIDs():
		return callctx.WithTrace(t.AddTo(ctx), t.Headers())
	case t.IsUntraced:
		return callctx.WithTrace(ctx, untracedHeaders)
	}
	return ctx
}

var (
	untracedHeaders = []string{meter.UntracedHeader, ""}
	untracedCall    = &rpc.CallContext{Metadata: untracedHeaders}
	untracedMessage = &rpc.CallContext{Metadata: untracedHeaders, IsStreaming: true}
)

// untraced returns c, which may be nil, with the header of an untraced call, if it has room for that.
func untraced(c *rpc.CallContext) *rpc.CallContext {
	switch {
	case c == nil:
		return untracedCall
	case c == callctx.OneWayCaller:
		return untracedMessage
	case len(c.Metadata) == 0:
		marked := *c
		marked.Metadata = untracedHeaders
		return &marked
	}
	if marked, err := callctx.WithHeaders(c, untracedHeaders...); err == nil {
		return marked
	}
	return c
}

func (c meteredCall) markUntraced() { c.local.Caller = untraced(c.local.Caller) }

// A meteredMethod is the receiver's side of a call, as the meter sees it.
type meteredMethod struct{ *Incoming }

// counter returns the entry that counts m, whose method is id, or nil.
func (m meteredMethod) counter(id *capnp.Method) *meter.Method {
	if m.e.Meter == nil || id.InterfaceID == builtin.Watched {
		return nil
	}
	if d := m.direct(); d != nil && d.callback != nil || m.function().run != nil {
		return nil
	}
	return m.e.Meter.Method(id)
}

var errPanic = errors.New("the method panicked")

// measure runs a method with ctx, which is m or its Message, and reports it to x. It advances now, a result of Engine.Uptime,
// from the beginning to the end.
func (m meteredMethod) measure(ctx context.Context, x *meter.Method, handler capability.Handler, now *time.Duration) (err error) {
	var t meter.Trace
	var span meter.Span
	if m.call.Caller.Size() > 0 || m.bound != nil { // Otherwise neither the call nor ctx has a trace.
		t = traceOfMethod(ctx, m.call)
	}
	if x.MayTrace(t) {
		isRoot := !t.HasIDs()
		if t, span = startMethod(ctx, x, t, m.call); isRoot && t.IsSampled() {
			defer m.e.noteRoot(m.call, t)()
		}
	}
	if message, isMessage := ctx.(*Message); isMessage && t.IsUntraced {
		message.isUntraced = true
	}
	if m.isUntraced = t.IsUntraced; t.HasIDs() {
		ctx = t.AddTo(ctx)
	}
	err = errPanic
	defer func() {
		began := *now
		*now = m.e.Uptime()
		x.End(meter.Server, span, *now-began, err)
	}()
	return handler.Serve(ctx, m.Incoming)
}

// countDropped reports a call that leaves its mailbox with err, and has not begun.
func (m meteredMethod) countDropped(err error) {
	if m.e.Meter == nil || !m.entry.Kind.IsCall() {
		return
	}
	if b, ok := m.Budget(); ok && errors.Is(err, context.Canceled) && b.IsNearlyOver(time.Now()) {
		err = context.DeadlineExceeded
	}
	id := m.method()
	if id.MethodName == "" { // The object has no such method. Peers could use up the meter's names with those.
		return
	}
	if x := m.counter(&id); x != nil {
		x.Count(meter.Mailbox, m.e.Uptime()-m.began, err)
	}
}

// MeterMethod reports a method to x, in the manner of an AroundMethod.
func MeterMethod(ctx context.Context, x *meter.Method, next func(context.Context) error) (err error) {
	e, c := Serving(ctx)
	if c == nil {
		c = new(session.Call)
	}
	var span meter.Span
	began, t := time.Now(), traceOfMethod(ctx, c)
	if x.MayTrace(t) {
		isRoot := !t.HasIDs()
		if t, span = startMethod(ctx, x, t, c); isRoot && t.IsSampled() && e != nil {
			defer e.noteRoot(c, t)()
		}
	}
	err = errPanic
	defer func() { x.End(meter.Server, span, time.Since(began), err) }()
	return next(t.AddTo(ctx))
}

// noteRoot records a trace that begins with the method of c, until forget is called. Other traces are in their calls' metadata.
func (e *Engine) noteRoot(c *session.Call, t meter.Trace) (forget func()) {
	e.rootTraces.Store(c, t)
	return func() { e.rootTraces.Delete(c) }
}

// A servedStream identifies the streaming calls of one vat on an object.
type servedStream struct {
	object any // see ObjectOf
	by     rpc.VatID
}

// traceOfMethod returns the tracing state of c, or else that of ctx, which an outer interceptor or a relay may have set.
func traceOfMethod(ctx context.Context, c *session.Call) meter.Trace {
	if c.Caller != nil {
		if t := meter.TraceIn(c.Caller.Metadata); t.IsUntraced || t.HasIDs() {
			return t
		}
	}
	return meter.TraceOf(ctx)
}

// startMethod begins the server span of c, if the sampler wants one.
func startMethod(ctx context.Context, x *meter.Method, t meter.Trace, c *session.Call) (_ meter.Trace, span meter.Span) {
	var stream any
	if c.Caller.IsItem() {
		by, _ := CallerOf(ctx)
		stream = servedStream{ObjectOf(ctx), by.ID}
	}
	if t, span = x.Start(ctx, t, meter.Server, stream); span.IsNew {
		by, _ := CallerOf(ctx)
		span.SetCaller(string(by.ID), by.Name)
	}
	return t, span
}
