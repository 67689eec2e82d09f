package engine

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/shutdown/policy"
)

// This file has the state of a graceful stop. admission.go admits local calls, survey.go finds out what is left, and
// drain_peers.go asks other stopping vats. The phase and the settings are in session.Drain.

// drain is what an engine observes during a graceful stop.
type drain struct {
	plain plainObjects
	cleanups
	losses
	lastLink atomic.Pointer[Handle] // the latest one-way message that has sent another, for Leftover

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

// CountLost counts the one-way messages to a peer whose session is ending, in a turn. Other calls fail to their callers.
func (e *Engine) CountLost(s *session.Session) {
	for _, w := range e.Sent() {
		if w.Kind == KindMessage && w.Results != nil && s.Owes(w.Results) {
			e.drain.lost += w.Count()
		}
	}
}

func (d *drain) admitCall(c *Call) error {
	if c.e.isFinishing() || d.handovers.Load() > 0 {
		return c.e.admit(Outgoing{c})
	}
	Outgoing{c}.InheritToken()
	return nil
}

func (*drain) recheckMessage(c *Call) error {
	if c.e.isFinishing() {
		return c.e.recheck(Outgoing{c})
	}
	return nil
}

// OwnNames has the names that a stopping vat publishes itself, or was the last to publish. The value is the name's actor if that
// had stopped before the vat gave the name up, and otherwise nil.
type OwnNames map[string]*actors.Host

// SetOwnNames replaces the vat's own names. The caller must not change them afterward.
func (e *Engine) SetOwnNames(names OwnNames) { e.drain.ownNames.Store(&names) }

// awaitOwnName is Outgoing.Receiver for a message on a reconnecting reference to one of the vat's own names. A new reference isn't
// connected yet, and an old one disconnects when its actor stops. So only the lookup tells whether the message could run, and
// the sender has to wait for it to get an error. If the name has no host, the message waits for one: a successor may be about to publish it.
func (d *drain) awaitOwnName(c Outgoing) *actors.Host {
	names := d.ownNames.Load()
	if names == nil {
		return nil
	}
	relay := c.Relay()
	if relay == nil {
		return nil
	}
	stopped, isOwn := (*names)[relay.FoundBy()]
	if !isOwn {
		return nil
	}
	h, hasHost := c.AwaitReceiver(relay)
	if !hasHost {
		return stopped // Giving the name up doesn't admit what was refused a moment earlier.
	}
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
	if !b.e.isFinishing() || b.e.admitTimer() != policy.ServeIfAwaited {
		return true
	}
	isAwaited := false
	b.box.Each(func(x *mailbox.Entry, _ int, place mailbox.Place) {
		isAwaited = isAwaited || place == mailbox.Detached && x.Kind.IsCall()
	})
	return isAwaited
}

// admitCallback counts a callback that is about to be queued, and returns its context.
func (*drain) admitCallback(e *Engine) *rpc.CallContext {
	if !e.isFinishing() {
		return nil
	}
	state := &e.Core.Drain
	c := &rpc.CallContext{Token: state.Incidental}
	if e.admitTimer() == policy.ServeAsCallback {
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
