package engine

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file classifies and admits local calls during a graceful stop: see stop.Class. survey.go finds out what is left, and
// drain_peers.go asks other stopping vats. The phase and the settings are in session.Drain.

// drain is what an engine observes during a graceful stop.
type drain struct {
	plain     plainObjects
	admitsAll atomic.Bool              // see AdmitShutdowns
	cleanups  atomic.Int32             // retired instances and plain objects whose methods or Shutdown have not returned
	overdue   atomic.Int32             // see OverdueShutdowns
	dropped   atomic.Int64             // see CountDropped
	lastLink  atomic.Pointer[Incoming] // the latest one-way message that has sent another, for Leftover

	// The latest survey has picked one busy mailbox. When that runs out of work, the next survey is due at once.
	watched atomic.Pointer[mailbox.Mailbox]
	emptied chan struct{}

	// These belong to the loop.
	peers drainPeers
	lost  int // see Survey.Lost
}

func init() {
	watch := rpc.Method{Interface: capability.Watched.ID()} // To a watcher, a refusal would be a loss.
	for _, m := range []rpc.Method{watch, rpc.DrainStatus, flow.AskLimit} {
		stop.DeclareID(stop.Background, m.Interface, m.Ordinal)
	}
}

// BeginDrain begins a graceful stop, in a turn, unless one has begun.
func (e *Engine) BeginDrain(deadline time.Time, plan stop.Plan) {
	if !e.IsDraining() {
		e.drain.emptied = make(chan struct{}, 1)
		e.Core.Drain.Begin(e, deadline, plan.AbortsOwnCalls)
	}
}

// IsDraining reports whether a graceful stop has begun.
func (e *Engine) IsDraining() bool { return e.Core.Drain.Phase() != stop.Serving }

// AdmitShutdowns admits all local calls while objects stop, because cleanup code has no context. Messages could be lost, so
// they are admitted only while a Shutdown method is known to be due or running.
func (e *Engine) AdmitShutdowns(admits bool) { e.drain.admitsAll.Store(admits) }

// OverdueShutdowns returns the number of Shutdown methods that have outlasted Policy.StopTimeout during the stop, and have
// not returned. Some may not have begun, because a method of their actor ignores its context.
func (e *Engine) OverdueShutdowns() int { return int(e.drain.overdue.Load()) }

// countShutdown returns the Shutdown method of a plain object, wrapped so that it counts as a cleanup.
func (d *drain) countShutdown(shutdown func()) func() {
	return func() {
		d.cleanups.Add(1)
		defer d.cleanups.Add(-1)
		shutdown()
	}
}

// BeginCleanup implements actors.vatQueue.
func (b *binding) BeginCleanup() { b.e.drain.cleanups.Add(1) }

// EndCleanup implements actors.vatQueue.
func (b *binding) EndCleanup(overdue <-chan struct{}) {
	d := &b.e.drain
	if overdue == nil || !b.e.IsDraining() || b.AwaitsStop() {
		d.cleanups.Add(-1)
		return
	}
	d.overdue.Add(1)
	go func() {
		<-overdue
		d.cleanups.Add(-1)
		d.overdue.Add(-1)
	}()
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

// CountDropped counts values that the subscription with ctx is about to drop, if a graceful stop has ended it. They are
// no loss if the subscriber has canceled, or is gone.
func CountDropped(ctx context.Context, values int) {
	m := IncomingOf(ctx)
	if m == nil || !m.e.IsDraining() {
		return
	}
	m.mu.Lock()
	isLeft := m.isLeft // A reconnecting reference leaves a stopping host.
	m.mu.Unlock()
	if isLeft || m.Err() == nil {
		m.e.drain.dropped.Add(int64(values))
	}
}

// Losses describes the work that the stop has dropped, other than at its deadline. It may return nil.
func (e *Engine) Losses() error {
	if n := e.drain.dropped.Load(); n > 0 {
		return fmt.Errorf("%d values of topics were dropped (a stop waits for slow subscribers only after Topic.Close): %w", n, rpc.ErrClosed)
	}
	return nil
}

var errStopping = (&rpc.Exception{Type: rpc.Failed, Reason: "the vat is stopping", Cause: rpc.ErrClosed}).BeforeRun()

// admitCall gives c the drain token that it needs, or refuses it because its vat is stopping.
func (d *drain) admitCall(c *Call) error {
	e, token := c.e, c.options.Token
	if !e.isFinishing() || session.ClassOf(c.local.Method, nil) == stop.Background {
		if callctx.IsValid(token) {
			c.local.Caller = c.local.Caller.WithToken(token)
		}
		return nil
	}
	maker := e.makerOf(c.ctx)
	token = e.Core.Drain.Incidental
	switch class := maker.class(); {
	case class == stop.Work:
		token = nil // The session adds one.
	case class == stop.Background && !d.servesAnyway(c):
		return errStopping
	}
	if maker != nil && c.mode == posted && isStreaming(maker.call) {
		d.lastLink.Store(maker)
	}
	c.local.Caller = c.local.Caller.WithToken(token)
	return nil
}

// makerOf returns the running method or callback of this vat that ctx belongs to, or nil. A Do function has no context of
// its own, so its actor's context belongs to it while it runs.
func (e *Engine) makerOf(ctx context.Context) *Incoming {
	m := IncomingOf(ctx)
	if m == nil || m.Err() != nil {
		m = holderOf(ctx)
		if m == nil || m.direct() == nil || !m.direct().isDo {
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
	switch d := m.direct(); {
	case d == nil || d.callback == nil:
		return class
	case m.wentOn.Load(): // It has become a goroutine, which may last as long as its actor.
		return stop.Background
	case d.isDo && class == stop.Work:
		return stop.Work
	}
	return stop.Callback
}

// servesAnyway reports whether the stop admits c, although it doesn't wait for whoever has made c.
func (d *drain) servesAnyway(c *Call) bool {
	if of := deputyOf(c); of != nil && of.isIncidental {
		return true
	}
	hasWork := c.e.Core.Drain.HasWork.Load()
	if c.e.Core.Drain.Phase() < stop.StoppingObjects {
		return hasWork
	}
	mayBeShutdown := d.admitsAll.Load() && (!c.needsCredit() || d.cleanups.Load() > 0)
	return (hasWork || mayBeShutdown) && !hasStoppedReceiver(c)
}

// hasStoppedReceiver reports whether c is known to lead to an actor of its vat that has stopped. It follows relays and
// membranes only for messages, because other calls return that error anyway.
func hasStoppedReceiver(c *Call) bool {
	o := c.to.object()
	if o == nil && c.needsCredit() {
		c.e.Loop.Run(func() {
			if b := bindingAt(flow.RouteOf(c.to.destination()).Receiver); b != nil {
				o = b.object
			}
		})
	}
	return o != nil && !o.isPlain() && o.host().Err() != nil
}

// AdmitsCallbacks reports whether a callback of the actor may be queued. During a stop, it may while work remains, or while
// an incidental call on this actor has given up its turn, because that may be waiting for a timer.
func (b *binding) AdmitsCallbacks() bool {
	if !b.e.isFinishing() || b.e.Core.Drain.HasWork.Load() {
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
	e.Core.Drain.Count(stop.Callback)
	return &rpc.CallContext{Token: e.Core.Drain.Incidental}
}

// HasToken implements stop.Sequence.HasToken.
func (e *Engine) HasToken(ctx context.Context) bool {
	if callctx.IsValid(callctx.OptionsOf(ctx).Token) {
		return true
	}
	_, call := Serving(ctx)
	return e.IsDraining() && (call == nil || call.From == nil)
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
