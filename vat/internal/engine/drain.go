package engine

//lint:file-ignore SA1019 These names are deprecated only for other modules.

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file admits local calls during a graceful stop. survey.go finds out what is left, and drain_peers.go asks other
// stopping vats.
//
// Until Finish, all work is accepted work, and so is whatever an accepted method calls with its context. After Finish, other
// local sources are incidental: timers, goroutines, and messages that an actor keeps sending to itself. Accepted work may be
// waiting for them, so they are admitted for as long as there is any. What they have begun is finished, too, but doesn't
// keep them running. So a stop ends under continuous local traffic, and cuts nothing off.

// drain is the state of an engine's graceful stop.
type drain struct {
	phase atomic.Int32 // a drainPhase

	// These are set before the phase leaves serving.
	DrainConfig
	incidental *rpc.Token

	// These count admissions after Finish: all, and those of accepted work. A sender counts while it is still in its own
	// mailbox, so a survey notices work that has moved past it.
	admitted, accepted atomic.Uint64

	hasAccepted atomic.Bool // accepted work may be in progress; changes in turns
	isShutDown  atomic.Bool // the actors' Shutdown methods run

	// The latest survey has picked one busy mailbox. When that runs out of work, the next survey is due at once.
	watched atomic.Pointer[mailbox.Mailbox]
	emptied chan struct{}

	// These belong to the loop.
	peers                 drainPeers
	anyWork, acceptedWork activity
	awaitsCallbacks       bool              // The latest survey waited for running callbacks.
	overdue               []<-chan struct{} // see OverdueShutdowns; each is closed when its method returns
	lost                  int               // see Survey.Lost
}

type drainPhase = int32

const (
	serving   drainPhase = iota
	announced            // see BeginDrain
	finishing            // see Finish
)

// DrainConfig has the settings of a graceful stop.
type DrainConfig struct {
	Deadline time.Time // of its tokens

	// CallbackTime is how long the stop waits for running callbacks once nothing else happens. Callbacks are the runs of
	// timers, monitors, reminders and Do. Nobody waits for their results, and they may run until their actor stops.
	CallbackTime time.Duration

	AbortsOwnCalls bool // see session.Drain
	IsBackground   func(rpc.Method) bool
	IsUrgent       func(rpc.Method) bool
	IsReminder     func(rpc.Method) bool
	Refusal        *rpc.Exception // for peers
}

// BeginDrain begins a graceful stop: from now on, calls to peers have a drain token. Only its first call has an effect.
func (e *Engine) BeginDrain(cfg DrainConfig) {
	e.Loop.Run(func() {
		d := &e.drain
		if d.phase.Load() != serving {
			return
		}
		d.DrainConfig, d.incidental = cfg, &rpc.Token{Expires: cfg.Deadline, IsIncidental: true}
		d.emptied = make(chan struct{}, 1)
		d.hasAccepted.Store(true)
		d.phase.Store(announced)
		e.Core.BeginDrain(session.Drain{
			Token: &rpc.Token{Expires: cfg.Deadline}, Incidental: d.incidental, Refusal: cfg.Refusal, AbortsOwnCalls: cfg.AbortsOwnCalls,
			IsBackground: cfg.IsBackground, IsUrgent: cfg.IsUrgent,
			IsBusy: d.hasAccepted.Load, Admitted: d.admittedFromPeer, Lost: e.countLost,
			IsExcused: func(r *session.Response) bool { return placeOf(r).at.lifetimeNow() == excused },
		})
	})
}

// IsDraining reports whether BeginDrain was called.
func (e *Engine) IsDraining() bool { return e.drain.phase.Load() != serving }

// Finish stops accepting new work, from peers and from local sources.
func (e *Engine) Finish() {
	e.Loop.Run(func() {
		e.drain.phase.Store(finishing)
		e.drain.anyWork.at, e.drain.acceptedWork.at = time.Now(), time.Now()
		e.Core.RefuseNewCalls()
	})
}

// AdmitShutdowns admits all local calls while the actors stop, because a Shutdown method has no context.
func (e *Engine) AdmitShutdowns(admits bool) { e.drain.isShutDown.Store(admits) }

// OverdueShutdowns returns the number of Shutdown methods that have outlasted Policy.StopTimeout during the stop, and have
// not returned. Some may not have begun, because a method of their actor ignores its context.
func (e *Engine) OverdueShutdowns() (n int) {
	e.Loop.Run(func() {
		for _, returned := range e.drain.overdue {
			select {
			case <-returned:
			default:
				n++
			}
		}
	})
	return n
}

// NoteOverdue records such a method.
func (b *binding) NoteOverdue(returned <-chan struct{}) {
	if d := &b.e.drain; b.e.IsDraining() && !b.AwaitsStop() {
		b.e.Loop.Run(func() { d.overdue = append(d.overdue, returned) })
	}
}

func (d *drain) count(isIncidental bool) {
	d.admitted.Add(1)
	if !isIncidental {
		d.accepted.Add(1)
	}
}

// admittedFromPeer counts a peer's call, in a turn.
func (d *drain) admittedFromPeer(isIncidental bool) {
	d.count(isIncidental)
	if !isIncidental {
		d.hasAccepted.Store(true)
	}
}

// countLost counts the one-way messages to a peer whose session is ending, in a turn. Other calls fail to their callers.
func (e *Engine) countLost(s *session.Session) {
	for _, work := range e.outgoing.Running() {
		p := work.(*parcel)
		if p.charge.HasEntered() && p.call.mode == posted && s.Owes(cmp.Or(p.sentAs.Load(), p.call).local.Results) {
			e.drain.lost += p.count()
		}
	}
}

var errStopping = (&rpc.Exception{Type: rpc.Failed, Reason: "the vat is stopping", Cause: rpc.ErrClosed}).BeforeRun()

// addToken gives c the drain token that it needs, or refuses it because its vat is stopping.
func (c *Call) addToken() error {
	token, d := c.options.Token, &c.e.drain
	if d.phase.Load() == finishing && !d.IsBackground(c.local.Method) {
		isAccepted, err := c.classify()
		if err != nil {
			return err
		}
		token = d.incidental
		if isAccepted {
			token = nil // The session adds one.
		}
	} else if !callctx.IsValid(token) {
		return nil
	}
	c.local.Caller = c.local.Caller.WithToken(token)
	return nil
}

// classify decides whether c, a call after Finish, is accepted work, is incidental, or is refused.
func (c *Call) classify() (isAccepted bool, refusal error) {
	if of := c.deputy(); of != nil && of.isIncidental {
		return false, nil
	}
	d := &c.e.drain
	if m := c.maker(); m != nil && m.e == c.e && m.Err() == nil && m.role() != noWork && !c.continuesLoop(m) {
		return !m.call.Caller.IsIncidental(), nil
	}
	if d.isShutDown.Load() {
		if o := c.to.object(); o == nil || !o.hasStopped() {
			return false, nil
		}
	} else if d.hasAccepted.Load() {
		return false, nil
	}
	return false, errStopping
}

// maker returns the method or callback that has made c, or nil. A function of Do has only its actor's context.
func (c *Call) maker() *Incoming {
	if m := IncomingOf(c.ctx); m != nil && m.Err() == nil {
		return m
	}
	if s := actors.ScopeOf(c.ctx); s != nil {
		if b, ok := s.Host().Queue().(*binding); ok {
			return b.holder()
		}
	}
	return nil
}

func (o *object) hasStopped() bool {
	h := o.host()
	return h != nil && h.Err() != nil
}

// continuesLoop reports whether c is a message that m, also a message, sends to its own object.
func (c *Call) continuesLoop(m *Incoming) (is bool) {
	if c.mode != posted || !isStreaming(m.call) {
		return false
	}
	if o := c.to.object(); o != nil || c.to.host.Load() != nil && !c.to.mayMove() || c.mayHoldLocks() {
		return o == m.binding.object
	}
	c.e.Loop.Run(func() {
		b := bindingAt(flow.RouteOf(c.to.destination()).Receiver)
		is = b != nil && b.object == m.binding.object
	})
	return is
}

// AdmitsCallbacks reports whether the actor's timers may begin a run, and Do may queue a function. During a stop, they may
// while accepted work is in progress, or while a call on this actor waits for something.
func (b *binding) AdmitsCallbacks() bool {
	d := &b.e.drain
	if d.phase.Load() != finishing || d.hasAccepted.Load() {
		return true
	}
	isAwaited := false
	b.box.Each(func(x *mailbox.Entry, _ int, place mailbox.Place) {
		isAwaited = isAwaited || place == mailbox.Detached && x.Kind.IsCall()
	})
	return isAwaited
}

// countCallback counts a callback that is about to be queued, and returns its context.
func (e *Engine) countCallback() *rpc.CallContext {
	if e.drain.phase.Load() != finishing {
		return nil
	}
	e.drain.count(true)
	return &rpc.CallContext{Token: e.drain.incidental}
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
	first, isKnown := earlier.Results.Owner.(*Call)
	if !isKnown {
		return true
	}
	second, isKnown := later.Results.Owner.(*Call)
	return first.mode != blocking && (!isKnown || ObjectOf(first.ctx) == ObjectOf(second.ctx)) // A blocked sender makes no later call.
}
