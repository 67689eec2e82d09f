package session

import (
	"slices"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A Chooser finds the destinations of one call, which goes to the next of them if one refuses it as overloaded. Its methods are
// called in the middle of turns.
type Chooser interface {
	// Next returns the destination of call, which the caller must release. For a further attempt, it may return nil.
	Next(call *Call) graph.Destination
	// AwaitNext reports whether Next, which has returned nil, may succeed later. Then it calls f when that is worth trying.
	AwaitNext(f func()) bool
	// Copy returns a copy of the parameters for a further attempt, or nil if there can be none.
	Copy(rpc.Content) rpc.Content
	// Ended says that the latest attempt is over. hasReturned is false if it was canceled, or has failed.
	Ended(hasReturned bool)
	// Keep counts a capability in the results until release is called. It may return nil.
	Keep() (release func())
}

// An attempted is such a call. Each attempt has a response of its own, whose outcome the caller's takes in the end. Calls that are
// pipelined on it wait in this vat until then, because a destination that refuses the call would fail them, too. For the same reason,
// its results can't bypass this vat.
type attempted struct {
	chooser  Chooser
	outer    *Response   // of the caller; nil after its end
	inner    *oneAttempt // the one under way, or nil
	spare    Call        // for the next attempt. It owns its parameters if hasSpare is true.
	hasSpare bool
	failedAt *Session // may be nil
}

type oneAttempt struct {
	Response
	call   Call
	waiter [1]func()
}

// Attempting returns a destination for one call, which is put on it in this turn.
func Attempting(c Chooser) graph.Destination { return &attempted{chooser: c} }

func (a *attempted) Hold() graph.Destination { return a }
func (a *attempted) Release()                {}

func (a *attempted) Put(msg graph.Message) {
	call := msg.(*Call)
	if call.isOver() {
		return
	}
	outer := call.Results
	outer.enter()
	defer outer.Release()
	a.outer, a.spare, a.hasSpare = outer, *call, true
	a.spare.memory, a.spare.IsSole, a.spare.IsOnlyRef = nil, false, false
	call.Content, call.Caps, call.Owner = nil, nil, nil
	outer.call, outer.holdsParts = nil, true
	outer.observe(a)
	a.try()
}

// try makes the next attempt, and reports whether there is one.
func (a *attempted) try() bool {
	outer, x := a.outer, &oneAttempt{call: a.spare}
	to := a.chooser.Next(&x.call)
	if to == nil {
		return false
	}
	defer to.Release()
	x.waiter[0], x.call.Results = a.returned, &x.Response
	x.Response = Response{vat: outer.vat, holds: 1, Owner: a, waiters: x.waiter[:], charge: outer.charge}
	if outer.charge != nil { // as in Membrane.begin
		delete(outer.charge.session.forgotten.calls, outer)
	}
	a.spare.Content, a.spare.Caps, a.spare.Owner = nil, nil, nil
	if x.call.Content != nil {
		a.spare.Content = a.chooser.Copy(x.call.Content)
		a.hasSpare = a.spare.Content != nil
	}
	if a.hasSpare {
		a.spare.Caps = slices.Clone(x.call.Caps)
		for _, d := range a.spare.Caps {
			d.Hold()
		}
	}
	earlier := outer.source
	a.inner, a.failedAt, outer.source, outer.charge = x, nil, &x.Response, nil
	if earlier != nil {
		earlier.Release()
	}
	x.enter()
	defer x.Release()
	to.Put(&x.call)
	return true
}

// FailedAt implements FailureWatcher.
func (a *attempted) FailedAt(s *Session) { a.failedAt = s }

// returned is called when the latest attempt has returned.
func (a *attempted) returned() {
	outer := a.outer
	if outer == nil {
		return
	}
	outer.enter()
	defer outer.Release()
	inner := &a.inner.Response
	a.inner = nil
	a.chooser.Ended(inner.failure == nil)
	switch e := inner.failure; {
	case e == nil:
		a.succeed(inner)
	case e.Type == rpc.Overloaded && e.IsNotRun() && a.hasSpare:
		a.tryAgain(inner)
	default:
		a.fail(inner)
	}
}

// tryAgain makes the next attempt, now or later. If there is none, the caller gets the refusal.
func (a *attempted) tryAgain(refused *Response) {
	outer := a.outer
	if outer == nil {
		return
	}
	outer.enter()
	defer outer.Release()
	if !a.try() && !a.chooser.AwaitNext(func() { a.tryAgain(refused) }) {
		a.fail(refused)
	}
}

func (a *attempted) succeed(inner *Response) {
	outer := a.outer
	for i, d := range inner.caps {
		if _, isBroken := graph.End(d).(*graph.Broken); isBroken {
			continue
		}
		if release := a.chooser.Keep(); release != nil {
			inner.caps[i] = &kept{to: d, holds: 1, release: release}
		}
	}
	outer.leadParts(inner)
	outer.take(inner)
}

func (a *attempted) fail(inner *Response) {
	outer, e := a.outer, inner.failure
	switch w, isWatcher := outer.Owner.(FailureWatcher); {
	case a.failedAt == nil:
	case outer.hasRun:
		e = e.PassedOn(true).FailedAt(outer.vat.cfg.NameOf(a.failedAt.peer))
	case isWatcher:
		w.FailedAt(a.failedAt)
	}
	outer.fail(e)
	outer.source = nil
	inner.Release()
}

func (a *attempted) callEnded(*rpc.Exception) {
	v, spare := a.outer.vat, a.spare
	a.outer, a.spare, a.hasSpare = nil, Call{}, false
	if a.inner != nil {
		a.inner = nil
		a.chooser.Ended(false)
	}
	graph.ReleaseAll(spare.Caps)
	v.releaseContent(spare.Content)
}

// A kept is a capability in the results of such a call. It is a graph.Passage, so a handoff passes on what it leads to, and ends the
// count as soon as this vat has released its own reference.
type kept struct {
	to      graph.Destination
	holds   graph.Holds
	release func()
}

func (k *kept) Put(msg graph.Message)   { k.to.Put(msg) }
func (k *kept) Next() graph.Destination { return k.to }
func (k *kept) Hold() graph.Destination { k.holds++; return k }

func (k *kept) Release() {
	if k.holds.Drop() {
		k.release()
		k.to.Release()
	}
}
