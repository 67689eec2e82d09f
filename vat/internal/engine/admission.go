package engine

import (
	"errors"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/lifecycle/dormant"
	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/shutdown/policy"
)

// This file gathers the inputs of package policy, and carries out its verdicts.

var errStopping = (&rpc.Exception{Type: rpc.Failed, Reason: "the vat is stopping", Cause: rpc.ErrClosed}).BeforeRun()

// state returns the current state. Like the calls that it decides, it takes no lock.
func (e *Engine) state() policy.State {
	d, q := &e.Core.Drain, &e.drain
	s := policy.State{Phase: d.Phase(), IsHandingOver: q.handovers.Load() > 0}
	if s.Phase < stop.Finishing {
		return s
	}
	s.HasAccepted, s.PeersHaveAccepted = d.HasAccepted.Load(), q.peersHaveAccepted.Load()
	s.HasWork, s.AwaitsCleanup = d.HasWork.Load(), q.awaited.Load() > 0
	s.Phase = d.Phase() // The work that was just seen may belong to a later phase.
	s.ServesAll, s.KeepsDormant, s.HasCleanup = q.served.All.Load(), q.served.KeepsDormant.Load(), q.open.Load() > 0
	return s
}

func (e *Engine) admit(c Outgoing) error {
	d := &e.Core.Drain
	verdict, maker := e.decide(c, kindOf(c))
	switch verdict {
	case policy.Serve:
		c.InheritToken()
		return nil
	case policy.ServeInHandover:
		c.SetToken(&rpc.Token{Expires: time.Now().Add(handoverTokenLife), IsIncidental: true, IsCallback: true})
		return nil
	case policy.ServeAsWork:
		c.SetToken(nil) // The session adds one.
	case policy.ServeAsIncidental:
		c.SetToken(d.Incidental)
	case policy.ServeAsCallback:
		c.SetToken(d.Callback)
	case policy.RefuseAndReport:
		c.SetToken(d.Callback) // Failed records such calls.
		return errStopping
	default:
		return errStopping
	}
	if maker.Kind == KindMessage && c.IsOneWay() {
		e.drain.lastLink.Store(new(maker.Handle))
	}
	return nil
}

func (e *Engine) recheck(c Outgoing) error {
	if verdict, _ := e.decide(c, policy.Recheck); verdict != policy.Serve {
		return errStopping
	}
	return nil
}

// decide answers the policy's questions about c until it has a verdict. It also returns c's maker.
func (e *Engine) decide(c Outgoing, kind policy.Kind) (_ policy.Verdict, maker Work) {
	state, maker := e.state(), Work{Class: stop.Background}
	if state.Phase >= stop.Finishing { // Earlier calls needn't pay for finding it.
		maker = c.Maker()
		state = e.state() // It must not be older than the maker.
	}
	facts := policy.Facts{Kind: kind, Sender: e.senderOf(maker), HasCallbackToken: c.HasCallbackToken()}
	facts.IsResent, facts.IsIncidental = c.IsResent()
	for {
		switch verdict := policy.Admit(state, facts); verdict {
		case policy.AskReceiver:
			facts.Receiver = receiverOf(c.Receiver(), policy.NoActor)
			// That may have waited for a turn, and the stop may have deactivated the receiver meanwhile.
			state.HasAccepted, state.KeepsDormant = e.Core.Drain.HasAccepted.Load(), e.drain.served.KeepsDormant.Load()
		case policy.AskRelay:
			facts.Receiver = policy.Available
			if c.WaitsInVain() {
				facts.Receiver = policy.Hostless
			}
		case policy.AskLookup:
			facts.Receiver = receiverOf(e.drain.awaitOwnName(c), policy.Available)
		default:
			return verdict, maker
		}
	}
}

func kindOf(c Outgoing) policy.Kind {
	switch {
	case c.Declared() == stop.Background:
		return policy.Background
	case c.IsDelivery():
		return policy.Delivery
	case c.IsMessage():
		return policy.Message
	}
	return policy.Call
}

// senderOf classifies the code that is making a call on this goroutine.
func (e *Engine) senderOf(maker Work) policy.Sender {
	switch {
	case maker.Class == stop.Work:
		return policy.WorkMethod
	case maker.Class == stop.Incidental:
		return policy.IncidentalCode
	case maker.Class == stop.Callback:
		return policy.CallbackCode
	case e.drain.isInShutdown():
		return policy.ShutdownMethod
	}
	return policy.Goroutine
}

// receiverOf classifies an actor. It returns ifNil if h is nil.
func receiverOf(h *actors.Host, ifNil policy.Receiver) policy.Receiver {
	if h == nil {
		return ifNil
	}
	switch err := h.Err(); {
	case errors.Is(err, rpc.ErrClosed):
		return policy.Closed
	case err != nil:
		return policy.Stopped
	case dormant.ConfigOf(h) != nil:
		return policy.Durable
	}
	return policy.Available
}

// AdmitsDeliveries implements stop.Sequence.AdmitsDeliveries.
func (e *Engine) AdmitsDeliveries() bool {
	return policy.Admit(e.state(), policy.Facts{Kind: policy.StoredMessage}) == policy.Serve
}

func (e *Engine) admitTimer() policy.Verdict {
	return policy.Admit(e.state(), policy.Facts{Kind: policy.Timer})
}
