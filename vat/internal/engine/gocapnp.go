package engine

import (
	"context"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// This file has what only package gocapnp needs.

// A Raw belongs to a call whose messages have clients of go-capnp in place of a Table. Its functions are called in turns.
type Raw struct {
	Target   func() graph.Destination                        // returns the destination of the call, even if its reference is released already
	Caps     func(params *capnp.Message) []graph.Destination // returns the capabilities in the parameters
	Take     func(caps []graph.Destination)                  // gets those in the results, and must hold what it keeps
	IsPosted bool                                            // The caller may hold locks, so the call must not wait or run a turn.

	IsStreaming bool         // The caller doesn't wait for the call.
	Window      *flow.Window // of a streaming call that has yet to be admitted; otherwise nil
}

// BeginRaw is like Begin, for a call that interceptors surround already. Then sends it, and RawResults returns its results.
func BeginRaw(ctx context.Context, to *Ref, m *capnp.Method, size capnp.ObjectSize, raw *Raw) *Call {
	c := Begin(ctx, to, m, size, 0)
	c.raw = raw
	return c
}

func (c *Call) mayHoldLocks() bool { return c.raw != nil && c.raw.IsPosted }

// AwaitWindow waits for room in Raw.Window, before c is sent.
func (c *Call) AwaitWindow() error {
	if c.to.err != nil {
		return nil // Sending fails.
	}
	c.e = c.to.engineFor(c.ctx)
	return c.awaitWindow(c.raw.Window)
}

// Refuse makes c fail with err instead of being sent.
func (c *Call) Refuse(err error) { c.params.Fail(err) }

// RawResults returns the results of c, which has ended. They are valid until End.
func (c *Call) RawResults() (capnp.Struct, error) {
	if c.err != nil {
		return capnp.Struct{}, fault.ErrorOf(c.err)
	}
	return c.resultStruct(), c.results.Err
}

// RefAt returns the reference at path in the results of c, which was sent. The caller must release it. Otherwise it keeps c going.
func (c *Call) RefAt(path rpc.Path) *Ref {
	if c.e == nil {
		return Broken(c.err)
	}
	r := NewRef(c.e, nil)
	c.e.Loop.Post(turns.Func(func() { r.Lead(c.At(path)) }))
	return r
}

// At is like RefAt, in a turn.
func (c *Call) At(path rpc.Path) graph.Destination {
	switch {
	case c.err != nil:
		return &graph.Broken{Err: fault.ExceptionOf(c.err)}
	case c.phase == over, c.local.Results == nil:
		return session.Null
	}
	return c.local.Results.At(path)
}

// Keep lets c go on when its context ends, in a turn. It reports false if c has ended already.
func (c *Call) Keep() bool {
	if c.isOver() {
		return false
	}
	c.phase = kept
	c.e.After(c.e.Unwatch(c))
	return true
}

var errAbandoned = &rpc.Exception{Reason: "call canceled by its caller", Cause: context.Canceled}

// Abandon gives c up, in a turn, unless a capability of its results is in use.
func (c *Call) Abandon() {
	if !c.isOver() && !c.local.Results.Abandon() {
		c.giveUp(errAbandoned)
	}
}

// KeepTail returns ctx, which was derived from tail, as a context of Tail if tail is one.
func KeepTail(ctx, tail context.Context) context.Context {
	if t, isTail := tail.(tailContext); isTail {
		t.Context = ctx
		return t
	}
	return ctx
}

// IsTail reports whether ctx is a context of Tail whose method need not wait for the results.
func IsTail(ctx context.Context) bool {
	t, isTail := ctx.(tailContext)
	return isTail && !t.hasTimeout
}

// ServedBy tells that the method has a turn of a server of go-capnp, where its calls also wait. When the turn ends, GoOn has to be called.
func (m *Incoming) ServedBy(c *server.Call) { m.served = c }

// SetCaps makes the results have other references than those of their Table: caps returns them, in a turn.
func (m *Incoming) SetCaps(caps func(*capnp.Message) []graph.Destination) { m.caps = caps }

// HasResults reports whether s belongs to the results of m.
func (m *Incoming) HasResults(s capnp.Struct) bool {
	return m.content != nil && m.content.Message() == s.Message()
}
