package engine

import (
	"context"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// This file has what only package gocapnp needs.

// A RawCall is a Call that has a Raw.
type RawCall struct{ *Call }

// BeginRaw is like Begin, for a call with a Raw. Then sends it, and RawResults returns its results.
func BeginRaw(ctx context.Context, to *Ref, m *capnp.Method, size capnp.ObjectSize, raw *Raw) RawCall {
	c := Begin(ctx, to, m, size, 0)
	c.raw, c.params.MayBeDeep = raw, true
	return RawCall{c}
}

// beginWait records a call of capnpc-go's code. Such code waits inside go-capnp, if at all, so the record lasts as
// long as the call.
func (c RawCall) beginWait() {
	if !isStreaming(&c.local.Call) && !IsTail(c.ctx) {
		m, isOfActor := waiterOf(c.ctx)
		if w := m.beginWait(c.ctx, SentCall(c), 0, isOfActor); w != nil {
			c.receipt.onEnd = Both(func(error) { w.end() }, c.receipt.onEnd)
		}
	}
}

// AwaitWindow waits for room in Raw.Window, before c is sent.
func (c RawCall) AwaitWindow() error {
	if c.to.err != nil {
		return nil // Sending fails.
	}
	c.e = c.to.engineFor(c.ctx)
	return c.awaitWindow(c.raw.Window)
}

// MarkPipelined says that the target of c is a field in the results of another call.
func (c RawCall) MarkPipelined() { c.followsCall = true }

// Refuse makes c fail with err instead of being sent.
func (c RawCall) Refuse(err error) { c.params.Fail(err) }

// RawResults returns the results of c, which has ended. They are valid until End.
func (c RawCall) RawResults() (capnp.Struct, error) {
	if c.err != nil {
		return capnp.Struct{}, fault.ErrorOf(c.ownError(c.err))
	}
	var root capnp.Struct
	c.readResults(&root)
	return root, c.results.Err
}

// RefAt returns the reference at path in the results of c, which was sent. The caller must release it. Otherwise it keeps c going.
func (c RawCall) RefAt(path rpc.Path) *Ref {
	if c.e == nil {
		return Broken(c.err)
	}
	r := NewRef(c.e, nil)
	c.e.Loop.Post(turns.Func(func() { r.Lead(c.At(path)) }))
	return r
}

// At is like RefAt, in a turn.
func (c RawCall) At(path rpc.Path) graph.Destination {
	switch {
	case c.err != nil:
		return &graph.Broken{Err: fault.ExceptionOf(c.err)}
	case c.phase == over, c.local.Results == nil:
		return session.Null
	}
	return c.local.Results.At(path)
}

// Keep lets c go on when its context ends, in a turn. It reports false if c has ended already.
func (c RawCall) Keep() bool {
	if c.isOver() {
		return false
	}
	c.phase = kept
	c.e.After(c.e.Unwatch(SentCall(c)))
	return true
}

var errAbandoned = &rpc.Exception{Reason: "call canceled by its caller", Cause: context.Canceled}

// Abandon gives c up, in a turn, unless a capability of its results is in use.
func (c RawCall) Abandon() {
	if !c.isOver() && !c.local.Results.Abandon() {
		SentCall(c).giveUp(errAbandoned)
	}
}

// A foreignTurn is the turn of a server of go-capnp that a method has.
type foreignTurn struct{ call *server.Call }

func (t foreignTurn) isTaken() bool { return t.call != nil }
func (t foreignTurn) leave()        { t.call.Go() }

// ServedBy tells that the method has a turn of a server of go-capnp, where its calls also wait. When the turn ends, GoOn has to be called.
func (m *Incoming) ServedBy(c *server.Call) { m.served.call = c }

// UseClients makes the results take their references from their message's capability table, and not from their Table.
func (m *Incoming) UseClients() { m.results.hasClients = true }

// HasResults reports whether s belongs to the results of m.
func (m *Incoming) HasResults(s capnp.Struct) bool {
	return m.content != nil && m.content.Message() == s.Message()
}
