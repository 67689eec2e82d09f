package engine

import (
	"context"
	"errors"

	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/internal/base/goroutine"
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/driver"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// Outgoing is a call of local code as a graceful stop sees it: before it is routed, or after it has failed. It may be used only
// on the goroutine that owns the call.
type Outgoing struct{ c *Call }

// Declared returns the class that the called method has in package builtin.
func (o Outgoing) Declared() stop.Class { return session.ClassOf(o.c.local.Method, nil) }

// IsMessage reports whether the call is a one-way message or a stream item, which is accepted before it has run.
func (o Outgoing) IsMessage() bool { return o.c.needsCredit() }

// IsOneWay reports whether the call is a one-way message.
func (o Outgoing) IsOneWay() bool { return o.c.mode == posted }

// IsDelivery reports whether the call delivers a durable message.
func (o Outgoing) IsDelivery() bool { return isDelivery(&o.c.local.Call) }

// HasCallbackToken reports whether the call has the token of the class stop.Callback.
func (o Outgoing) HasCallbackToken() bool { return o.c.local.Caller.IsCallback() }

// SetToken sets the call's drain token, which may be nil.
func (o Outgoing) SetToken(t *rpc.Token) { o.c.local.Caller = o.c.local.Caller.WithToken(t) }

// CountArriving adds the call to Drain.Arriving until it has been routed or refused. Only Stopper.AdmitCall may call it, once.
func (o Outgoing) CountArriving() {
	o.c.isArriving = true
	o.c.e.Core.Drain.Arriving.Add(1)
}

// InheritToken gives the call the drain token of its context, if that has a valid one.
func (o Outgoing) InheritToken() {
	token := o.c.options.Token
	if !callctx.IsValid(token) {
		return
	}
	if o.IsDelivery() { // The token is that of the stopping vat that delivers it.
		token = &rpc.Token{Expires: token.Expires, IsIncidental: true, IsCallback: true}
	}
	o.SetToken(token)
}

// FailedAt returns the session on which the call has failed, or nil if it was sent on none.
func (o Outgoing) FailedAt() *session.Session { return o.c.host }

// Maker returns the method or callback that makes the call. Its class is stop.Background if there is none.
func (o Outgoing) Maker() Work {
	m := o.c.e.makerOf(o.c.ctx)
	if m == nil {
		return Work{Class: stop.Background}
	}
	w := Work{Class: m.class(), Handle: methodHandle{m}}
	if isStreaming(m.call) {
		w.Kind = KindMessage
	}
	return w
}

// makerOf returns the running method or callback of this vat that ctx belongs to, or nil. A Do function has no context of
// its own, so its actor's context belongs to it while it runs. A callback also makes the calls of its own goroutine.
func (e *Engine) makerOf(ctx context.Context) *Incoming {
	m := IncomingOf(ctx)
	if m == nil || m.Err() != nil {
		if m = holderOf(ctx); !m.isCallback() || !m.direct().isDo {
			m = runningOn.Of(goroutine.Current())
		}
		if !m.isCallback() {
			return nil
		}
	}
	if m.e != e || m.Err() != nil {
		return nil
	}
	return m
}

// Receiver returns the actor of this vat that the call is known to lead to, or nil. It may wait for a turn.
func (o Outgoing) Receiver() *host.Host {
	c := o.c
	to := c.to.object()
	if to == nil && (c.raw == nil || c.needsCredit()) { // The caller of a raw call may hold locks that a turn needs.
		c.e.Loop.Run(func() {
			if b := bindingAt(flow.RouteOf(c.to.destination()).Receiver); b != nil {
				to = b.object
			}
		})
	}
	if to == nil {
		return nil
	}
	return to.host()
}

// WaitsInVain reports whether the call would wait at a relay for a host that won't come. It waits for a turn.
func (o Outgoing) WaitsInVain() (is bool) {
	o.c.e.Loop.Run(func() {
		if to, isObject := flow.RouteOf(o.c.to.destination()).Receiver.(*session.Object); isObject {
			relay, isRelay := to.Host.(driver.Holder)
			is = isRelay && errors.Is(relay.Waits(), stop.ErrLastHost)
		}
	})
	return is
}

// A NamedRelay is the host of a reconnecting reference.
type NamedRelay interface {
	// FoundBy returns the name that the relay looks up, or "".
	FoundBy() string
	// AwaitHost returns the destination of the next call, which the caller must release. It returns nil if the lookup finds
	// no host, or cancel is closed.
	AwaitHost(cancel <-chan struct{}) graph.Destination
}

// Relay returns the reconnecting reference that the call is made on, or nil. It waits for a turn.
func (o Outgoing) Relay() (relay NamedRelay) {
	o.c.e.Loop.Run(func() {
		if to, isObject := session.Behind(o.c.to.destination(), nil).(*session.Object); isObject {
			relay, _ = to.Host.(NamedRelay)
		}
	})
	return relay
}

// AwaitReceiver is like Receiver, but first waits for the lookup of the call's relay. hasHost is false if that finds nothing, or
// the call's context ends.
func (o Outgoing) AwaitReceiver(relay NamedRelay) (h *host.Host, hasHost bool) {
	var cancel <-chan struct{}
	if !IsForgotten(o.c.ctx) {
		cancel = o.c.ctx.Done()
	}
	to := relay.AwaitHost(cancel)
	if to == nil {
		return nil, false
	}
	o.c.e.Loop.Run(func() {
		defer to.Release()
		if b := bindingAt(flow.RouteOf(to).Receiver); b != nil {
			h = b.host()
		}
	})
	return h, true
}
