package engine

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/internal/lifecycle/dormant"
	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/internal/syncutil/pool"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/driver"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file classifies and admits local calls during a graceful stop: see stop.Class. survey.go finds out what is left, and
// drain_peers.go asks other stopping vats. The phase and the settings are in session.Drain.

// drain is what an engine observes during a graceful stop.
type drain struct {
	plain plainObjects
	cleanups
	losses
	lastLink atomic.Pointer[Incoming] // the latest one-way message that has sent another, for Leftover

	ownNames atomic.Pointer[OwnNames]

	pageAnswers sync.Map // has the time.Time of each capability.Page's latest answer

	peersHaveAccepted atomic.Bool // A peer that is stopping, too, has calls of the class stop.Work.

	// The latest survey has picked one busy mailbox. When that runs out of work, the next survey is due at once.
	watched atomic.Pointer[mailbox.Mailbox]
	emptied chan struct{}

	// These belong to the loop.
	peers drainPeers
	lost  int // see Survey.Lost
}

func init() {
	watch := rpc.Method{Interface: capability.Watched.ID()} // To a watcher, a refusal would be a loss.
	for _, m := range []rpc.Method{watch, rpc.DrainStatus, flow.AskLimit, flow.AskWritten} {
		stop.DeclareID(stop.Background, m.Interface, m.Ordinal)
	}
}

// BeginDrain begins a graceful stop, in a turn, unless one has begun.
func (e *Engine) BeginDrain(deadline time.Time, isDeadlineSet bool, plan stop.Plan) {
	if !e.IsDraining() {
		e.drain.emptied, e.drain.awaitsOverdue = make(chan struct{}, 1), isDeadlineSet
		e.Core.Drain.Begin(e, deadline, plan.AbortsOwnCalls)
	}
}

// IsDraining reports whether a graceful stop has begun.
func (e *Engine) IsDraining() bool { return e.Core.Drain.Phase() != stop.Serving }

// hasAccepted reports whether calls of the class stop.Work may be in progress.
func (e *Engine) hasAccepted() bool { return !e.isFinishing() || e.Core.Drain.HasAccepted.Load() }

// AdmitsDeliveries implements stop.Sequence.AdmitsDeliveries.
func (e *Engine) AdmitsDeliveries() bool {
	return e.Core.Drain.Phase() < stop.StoppingObjects && (e.hasAccepted() || e.drain.peersHaveAccepted.Load())
}

// CountLost counts the one-way messages to a peer whose session is ending, in a turn. Other calls fail to their callers.
func (e *Engine) CountLost(s *session.Session) {
	for _, work := range e.outgoing.Running() {
		p := work.(*parcel)
		if p.charge.HasEntered() && p.call.mode == posted && s.Owes(p.sent().local.Results) {
			e.drain.lost += p.count()
		}
	}
}

var errStopping = (&rpc.Exception{Type: rpc.Failed, Reason: "the vat is stopping", Cause: rpc.ErrClosed}).BeforeRun()

// admitCall gives c the drain token that it needs, or refuses it because its vat is stopping.
func (d *drain) admitCall(c *Call) error {
	if c.parcel != nil { // It has its token.
		if d.refusesParcel(c) {
			return errStopping
		}
		return nil
	}
	e, token := c.e, c.options.Token
	if !e.isFinishing() || session.ClassOf(c.local.Method, nil) == stop.Background {
		if !e.isFinishing() && d.handovers.Load() > 0 && d.isInShutdown() {
			token = &rpc.Token{Expires: time.Now().Add(handoverTokenLife), IsIncidental: true, IsCallback: true}
		}
		if callctx.IsValid(token) {
			if isDelivery(&c.local.Call) { // The token is that of the stopping vat that delivers it.
				token = &rpc.Token{Expires: token.Expires, IsIncidental: true, IsCallback: true}
			}
			c.local.Caller = c.local.Caller.WithToken(token)
		}
		return nil
	}
	maker := e.makerOf(c.ctx)
	class := maker.class()
	if isDelivery(&c.local.Call) {
		class = stop.Callback
	} else if class == stop.Background && d.isInShutdown() {
		class = d.shutdownClass()
		if errors.Is(stoppedBy(receiverOf(c)), rpc.ErrClosed) {
			c.local.Caller = c.local.Caller.WithToken(e.Core.Drain.Callback) // for noteError
			return errStopping
		}
	}
	switch class {
	case stop.Work:
		token = nil // The session adds one.
	case stop.Callback:
		token = e.Core.Drain.Callback
	default:
		token = e.Core.Drain.Incidental
	}
	if class == stop.Background && !d.servesAnyway(c) {
		return errStopping
	}
	if maker != nil && c.mode == posted && isStreaming(maker.call) {
		d.lastLink.Store(maker)
	}
	c.local.Caller = c.local.Caller.WithToken(token)
	return nil
}

// makerOf returns the running method or callback of this vat that ctx belongs to, or nil. A Do function has no context of
// its own, so its actor's context belongs to it while it runs. A callback also makes the calls of its own goroutine.
func (e *Engine) makerOf(ctx context.Context) *Incoming {
	m := IncomingOf(ctx)
	if m == nil || m.Err() != nil {
		if m = holderOf(ctx); !m.isCallback() || !m.direct().isDo {
			m = runningOn.Of(pool.CurrentGoroutine())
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

// class returns the class of a method or callback, which may be nil.
func (m *Incoming) class() stop.Class {
	if m == nil || m.binding == nil || m.lifetimeNow() == excused {
		return stop.Background
	}
	class := session.ClassOf(m.call.Method, m.call.Caller)
	switch {
	case isDelivery(m.call):
		return stop.Callback
	case !m.isCallback():
	case m.wentOn.Load(): // It has become a goroutine, which may last as long as its actor.
		return stop.Background
	case class == stop.Work && !m.direct().isDo:
		return stop.Callback
	}
	return class
}

// isCallback reports whether m, which may be nil, is a timer, a monitor or a Do function.
func (m *Incoming) isCallback() bool {
	return m != nil && m.direct() != nil && m.direct().callback != nil
}

// servesAnyway reports whether the stop admits c, although it doesn't wait for whoever has made c.
func (d *drain) servesAnyway(c *Call) bool {
	if of := deputyOf(c); of != nil && of.isIncidental {
		return true
	}
	state := &c.e.Core.Drain
	hasWork := state.HasWork.Load() || d.awaited.Load() > 0
	if state.Phase() < stop.StoppingObjects {
		return hasWork
	}
	hasWork = hasWork || d.admitsAll.Load() && d.open.Load() > 0
	if !hasWork && (!d.admitsAll.Load() || c.needsCredit()) {
		return false
	}
	h := receiverOf(c)
	if h != nil && dormant.ConfigOf(h) != nil && !state.HasAccepted.Load() && (!hasWork || d.keepsDormant.Load()) {
		return false // It would be activated again.
	}
	return stoppedBy(h) == nil && !(h == nil && c.needsCredit() && waitsInVain(c))
}

// waitsInVain reports whether c would wait for a host that won't come. A message would be accepted, and then be lost.
func waitsInVain(c *Call) (is bool) {
	c.e.Loop.Run(func() {
		if o, isObject := flow.RouteOf(c.to.destination()).Receiver.(*session.Object); isObject {
			relay, isRelay := o.Host.(driver.Holder)
			is = isRelay && errors.Is(relay.Waits(), stop.ErrLastHost)
		}
	})
	return is
}

// refusesParcel reports whether c, a goroutine's message that has just got its parcel, could only become a dead letter. The stop
// waits for c from now on. But it may have ended actors since prepare, which also can't see beyond a relay that has no object.
func (d *drain) refusesParcel(c *Call) bool {
	if c.e.Core.Drain.Phase() < stop.StoppingObjects || c.local.Caller.IsCallback() || deputyOf(c) != nil ||
		c.e.makerOf(c.ctx).class() != stop.Background || d.isInShutdown() {
		return false
	}
	h := receiverOf(c)
	if h == nil {
		h = d.awaitOwnName(c)
	}
	return stoppedBy(h) != nil
}

// OwnNames has the names that a stopping vat publishes itself, or was the last to publish. The value is the name's actor if that
// had stopped before the vat gave the name up, and otherwise nil.
type OwnNames map[string]*actors.Host

// SetOwnNames replaces the vat's own names. The caller must not change them afterward.
func (e *Engine) SetOwnNames(names OwnNames) { e.drain.ownNames.Store(&names) }

// A NamedRelay is the host of a reconnecting reference.
type NamedRelay interface {
	// FoundBy returns the name that the relay looks up, or "".
	FoundBy() string
	// AwaitHost returns the destination of the next call, which the caller must release. It returns nil if the lookup finds
	// no host, or cancel is closed.
	AwaitHost(cancel <-chan struct{}) graph.Destination
}

// awaitOwnName is receiverOf for a message on a reconnecting reference to one of the vat's own names. A new reference isn't
// connected yet, and an old one disconnects when its actor stops. So only the lookup tells whether the message could run, and
// the sender has to wait for it to get an error. If the name has no host, the message waits for one: a successor may be about to publish it.
func (d *drain) awaitOwnName(c *Call) (h *actors.Host) {
	names := d.ownNames.Load()
	if names == nil {
		return nil
	}
	var relay NamedRelay
	c.e.Loop.Run(func() {
		if o, isObject := session.Behind(c.to.destination(), nil).(*session.Object); isObject {
			relay, _ = o.Host.(NamedRelay)
		}
	})
	if relay == nil {
		return nil
	}
	stopped, isOwn := (*names)[relay.FoundBy()]
	if !isOwn {
		return nil
	}
	var cancel <-chan struct{}
	if !IsForgotten(c.ctx) {
		cancel = c.ctx.Done()
	}
	to := relay.AwaitHost(cancel)
	if to == nil {
		return stopped // Giving the name up doesn't admit what was refused a moment earlier.
	}
	c.e.Loop.Run(func() {
		defer to.Release()
		if b := bindingAt(flow.RouteOf(to).Receiver); b != nil {
			h = b.host()
		}
	})
	return h
}

// OutlivesName reports whether c leads to an object of this vat that serves calls, and that a stop needn't release: an actor,
// which the stop ends anyway, or a plain object without a Shutdown method.
func (e *Engine) OutlivesName(c capnp.Client) bool {
	o := e.objectOf(c)
	if o == nil {
		return false
	}
	if s, isPlain := o.runner.(*Server); isPlain {
		return s.Release == nil && s.shutdowner() == nil
	}
	return stoppedBy(o.host()) == nil
}

// StoppedActor returns the actor of this vat that c leads to, if it has stopped, and otherwise nil.
func (e *Engine) StoppedActor(c capnp.Client) *actors.Host {
	if o := e.objectOf(c); o != nil && stoppedBy(o.host()) != nil {
		return o.host()
	}
	return nil
}

// objectOf returns the object of this vat that c leads to, or nil.
func (e *Engine) objectOf(c capnp.Client) (o *object) {
	to := e.Clients.Find(c)
	e.Loop.Run(func() {
		defer to.Release()
		if b := bindingAt(graph.End(to)); b != nil {
			o = b.object
		}
	})
	return o
}

// receiverOf returns the actor of its own vat that c is known to lead to, or nil.
func receiverOf(c *Call) *actors.Host {
	o := c.to.object()
	if o == nil && (c.raw == nil || c.needsCredit()) { // The caller of a raw call may hold locks that a turn needs.
		c.e.Loop.Run(func() {
			if b := bindingAt(flow.RouteOf(c.to.destination()).Receiver); b != nil {
				o = b.object
			}
		})
	}
	if o == nil || o.isPlain() {
		return nil
	}
	return o.host()
}

// stoppedBy returns why an actor has stopped, or nil. h may be nil.
func stoppedBy(h *actors.Host) error {
	if h == nil {
		return nil
	}
	return h.Err()
}

// AdmitsCallbacks reports whether a callback of the actor may be queued. During a stop, it may while accepted work remains,
// or while another call on this actor has given up its turn, because that may be waiting for a timer.
func (b *binding) AdmitsCallbacks() bool {
	if b.e.hasAccepted() {
		return true
	}
	isAwaited := false
	b.box.Each(func(x *mailbox.Entry, _ int, place mailbox.Place) {
		isAwaited = isAwaited || place == mailbox.Detached && x.Kind.IsCall()
	})
	return isAwaited
}

// admitCallback counts a callback that is about to be queued, and returns its context. After the accepted work, it is only
// incidental. Otherwise it would admit further calls that wait for the next callback.
func (*drain) admitCallback(e *Engine) *rpc.CallContext {
	if !e.isFinishing() {
		return nil
	}
	state := &e.Core.Drain
	c := &rpc.CallContext{Token: state.Incidental}
	if state.HasAccepted.Load() {
		c.Token = state.Callback
	}
	state.Count(session.ClassOf(rpc.Method{}, c))
	return c
}

// HasToken implements stop.Sequence.HasToken.
func (e *Engine) HasToken(ctx context.Context) bool {
	if callctx.IsValid(callctx.OptionsOf(ctx).Token) {
		return true
	}
	_, call := Serving(ctx)
	if call != nil && call.From != nil {
		return call.From.HasBegunStop()
	}
	return e.IsDraining()
}

// MayPrecede reports whether two calls on one reference may have the same sender, so that earlier has to begin first. It
// runs in a turn.
func MayPrecede(earlier, later *session.Call) bool {
	if earlier.From != nil || later.From != nil {
		return earlier.From == later.From && earlier.IsMessage()
	}
	first, second := ownCall(earlier), ownCall(later)
	if first != nil && blocksSender(first) {
		return false
	}
	return first == nil || second == nil || senderOf(first.ctx) == senderOf(second.ctx)
}

// blocksSender reports whether the sender of c can make no later call while c waits. vat.Start and vat.Tail let it go on.
func blocksSender(c *Call) bool {
	_, isTail := c.ctx.(tailContext)
	return c.mode == blocking && c.options.Sent == nil && !isTail
}

// ownCall returns the Call that has sent call, or nil. The results of a tail call belong to another sender's Call.
func ownCall(call *session.Call) *Call {
	if call.EndsMethod() {
		return nil
	}
	c, _ := call.Results.Owner.(SentCall)
	return c.Call
}
