package engine

import (
	"context"
	"reflect"

	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file has the edges of the wait-for graph: a method waits for the calls that it makes with its context, and a
// queued call waits for the method that has its object's turn.

const maxAwaited = 1024 // calls per method that deadlock detection follows; beyond: later ones are ignored

// beginWait records that the method whose context made c waits for c. It returns the method for endWait, or nil.
func (c *Call) beginWait() *Incoming {
	m := IncomingOf(c.ctx)
	if m == nil && c.raw == nil {
		m = c.spawner()
	}
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.awaitedCount == maxAwaited {
		return nil
	}
	c.nextAwaited, m.awaited = m.awaited, c
	m.awaitedCount++
	return m
}

// endWait removes c from the calls that m waits for, if it is among them. m may be nil.
func (c *Call) endWait(m *Incoming) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for at := &m.awaited; *at != nil; at = &(*at).nextAwaited {
		if *at == c {
			*at, c.nextAwaited = c.nextAwaited, nil
			m.awaitedCount--
			return
		}
	}
}

// countsAsWait reports whether c is a call of capnpc-go's code that its caller presumably waits for. Such code waits
// inside go-capnp, where the engine can't see it.
func (c *Call) countsAsWait() bool {
	return c.raw != nil && !isStreaming(&c.local.Call) && !IsTail(c.ctx)
}

// awaitedCalls returns the calls that m waits for, newest first.
func (m *Incoming) awaitedCalls() (all []*Call) {
	var candidates []*Call
	m.mu.Lock()
	for c := m.awaited; c != nil; c = c.nextAwaited {
		c.isFollowed = true
		candidates = append(candidates, c)
	}
	m.mu.Unlock()
	for _, c := range candidates {
		if (endsWith(c.ctx, m) || IncomingOf(c.ctx) == nil) && isAwaited(c.ctx) { // The latter is a call of Call.spawner.
			all = append(all, c)
		}
	}
	return all
}

// endsWith reports whether ctx is canceled when the method of m returns. Only then does a call with ctx count as a wait:
// with context.WithoutCancel, it is background work that the method leaves behind. Package context has no API for this,
// but contexts that inherit cancellation embed their parent, and WithoutCancel doesn't.
func endsWith(ctx context.Context, m *Incoming) bool {
	for ctx != nil && ctx.Done() != nil { // A type of the program may embed its parent and still drop the cancellation.
		if message, isMessage := ctx.(*Message); isMessage {
			return message.context() == m
		}
		v := reflect.ValueOf(ctx)
		if v.Kind() == reflect.Pointer && v.Pointer() == reflect.ValueOf(m).Pointer() {
			return true
		}
		if v = reflect.Indirect(v); v.Kind() != reflect.Struct {
			return false
		}
		field, ok := v.Type().FieldByName("Context")
		if !ok || field.Type != reflect.TypeFor[context.Context]() {
			return false
		}
		parent, err := v.FieldByIndexErr(field.Index)
		if err != nil {
			return false
		}
		ctx, _ = reflect.TypeAssert[context.Context](parent)
	}
	return false
}

// An awaitedKey is the context key of a func() bool that reports whether anybody waits for the calls with that context.
type awaitedKey struct{}

func isAwaited(ctx context.Context) bool {
	is, ok := ctx.Value(awaitedKey{}).(func() bool)
	return !ok || is()
}

// notAwaited returns a context whose calls don't count as waits.
func notAwaited(ctx context.Context) context.Context {
	return context.WithValue(ctx, awaitedKey{}, func() bool { return false })
}

// A place is where a call is. The zero value means that it is over, or waits for something unknown.
type place struct {
	session.Place
	at *Incoming // in this process; otherwise nil
}

// placeOf returns where the call of r is, in a turn. r may be nil.
func placeOf(r *session.Response) place {
	p := place{Place: r.Place()}
	if p.Call != nil {
		p.at = incomingFor(p.Call)
	}
	return p
}

// incomingFor returns c as its object has taken it, in a turn, or nil.
func incomingFor(c *session.Call) *Incoming {
	if m, ok := c.Owner.(*Incoming); ok && m.call == c {
		return m
	}
	if d, ok := c.Owner.(*direct); ok {
		return &d.Incoming
	}
	return nil
}

// place returns where c is, in a turn. c is one of the results of awaitedCalls.
func (c *Call) place() place {
	if d := c.direct(); d != nil {
		switch state := d.state.Load(); {
		case state == pending:
			return place{at: &d.Incoming}
		case !d.adopt():
			return place{}
		}
	}
	return placeOf(c.local.Results)
}

// isQueued reports whether m waits for its object's turn.
func (m *Incoming) isQueued() bool {
	s := m.stage.load()
	return s == waiting || s == mustBegin
}
