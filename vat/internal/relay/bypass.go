package relay

import (
	"context"

	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/shutdown"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Drain is a Relay as a graceful stop needs it. A relay makes calls wait for the next host. Calls with a drain token must not, because
// the last host may be waiting for them before it stops. They take a bypass to that host.
type Drain Relay

// Drain returns the view of x that a graceful stop needs.
func (x *Relay) Drain() *Drain { return (*Drain)(x) }

// OnToken sets a function that is called when such a call begins to wait. It must not block.
// It is called before the relay gets its first call.
func (x *Drain) OnToken(f func()) { x.onToken = f }

// OnCall sets a function that is called whenever any call begins to wait. It must not block.
// It is called before the relay gets its first call.
func (x *Drain) OnCall(f func()) { x.onCall = f }

// HasCalls reports whether calls wait now.
func (x *Drain) HasCalls() (has bool) {
	x.table.local.Loop.Run(func() { has = x.next != nil && x.next.Waiting() > 0 })
	return has
}

// WithToken returns ctx with the token of a call that waits. It reports false if none does. With onlyCallbacks, it
// looks only at calls of the class Callback.
func (x *Drain) WithToken(ctx context.Context, onlyCallbacks bool) (_ context.Context, isWaiting bool) {
	var token *rpc.Token
	x.table.local.Loop.Run(func() {
		for _, c := range (*Relay)(x).waitingCalls() {
			if mayBypass(c, onlyCallbacks) {
				token = c.Caller.Token
			}
		}
	})
	if token == nil {
		return ctx, false
	}
	return callctx.WithOptions(ctx, func(o *callctx.Options) { o.Token = token }), true
}

// Bypass sends such calls to object, which may be null, while the relay has none. The caller keeps its reference. Bypass returns
// the previous bypass, which the caller must release.
func (x *Drain) Bypass(object ref.Ref, onlyCallbacks bool) (previous ref.Ref) {
	local, relay, loan := x.table.local, (*Relay)(x), engine.RefIn(object).Lend()
	local.Loop.RunAfter(func() {
		to := loan.Take(local)
		previous, x.bypass = x.table.refTo(x.bypass), nil
		if to == session.Null || x.err != nil {
			to.Release()
			return
		}
		x.bypass, x.isFiltered = to, onlyCallbacks
		for _, c := range relay.waitingCalls() {
			if mayBypass(c, onlyCallbacks) && c.IsWaitingAt(x.next.Reference()) {
				relay.promoteEarlier(c)
				c.Divert(relay.checkMove(c, to))
			}
		}
	})
	return previous
}

func mayBypass(c *session.Call, onlyCallbacks bool) bool {
	return callctx.IsValid(c.Caller.DrainToken()) && (!onlyCallbacks || c.Caller.IsCallback())
}

// bypassFor returns the bypass if c, a new call, has to take it. Otherwise it returns nil. It runs between turns.
func (x *Relay) bypassFor(c *session.Call) graph.Destination {
	if x.onToken == nil || !callctx.IsValid(c.Caller.DrainToken()) || x.isConnected() {
		return nil
	}
	if x.bypass == nil || session.IsLost(x.bypass) || !mayBypass(c, x.isFiltered) {
		x.onToken()
		return nil
	}
	x.promoteEarlier(c)
	return x.bypass
}

func (x *Relay) isConnected() bool { return x.next == nil && x.to != nil && !session.IsLost(x.to) }

// promoteEarlier keeps the order of a sender's calls: before c takes the bypass, its sender's waiting calls do, with the
// token of c. Those of other senders keep waiting. Otherwise new work would follow each callback to the stopping host.
func (x *Relay) promoteEarlier(c *session.Call) {
	for _, earlier := range x.waitingCalls() {
		if earlier == c {
			return
		}
		if engine.MayPrecede(earlier, c) {
			earlier.Caller = earlier.Caller.WithToken(c.Caller.Token)
			earlier.Divert(x.checkMove(earlier, x.bypass))
		}
	}
}

// waitingCalls returns the calls that wait for Connect, oldest first. It runs in a turn.
func (x *Relay) waitingCalls() []*session.Call { return session.WaitingAt(x.next.Reference()) }

// HeldWork counts the calls of local code that wait at relays for a host that is about to be there. It runs in a turn.
// Sessions count the calls of peers, and the engine counts messages.
func (t *Table) HeldWork() shutdown.Held {
	held := shutdown.Held{Hostless: map[*session.Response]bool{}, Branches: t.guards.FinishBranches()}
	for x := range t.relays {
		if x.next == nil || x.onToken == nil {
			continue
		}
		lacksHost := (*relayHost)(x).lacksHost()
		for _, c := range x.waitingCalls() {
			if lacksHost {
				held.Hostless[c.Results] = true
			} else if c.From == nil && !c.IsMessage() {
				held.Count[session.ClassOf(c.Method, c.Caller)]++
			}
		}
	}
	return held
}

// AnswerDrainStatus implements session.Config.DrainStatus.
func (t *Table) AnswerDrainStatus(call *session.Call) {
	held := engine.HeldCalls{}
	for x := range t.relays {
		if x.next == nil || x.onToken == nil {
			continue
		}
		for _, c := range x.waitingCalls() {
			held[c.Results] = func(token *rpc.Token) { x.inheritToken(c, token) }
		}
	}
	if call.Caller.DrainToken() != nil {
		t.local.Unblock(call.From, held)
	}
	t.stop.AnswerStatus(call)
}

// inheritToken lets c, a waiting call, take the bypass. It runs in a turn.
func (x *Relay) inheritToken(c *session.Call, t *rpc.Token) {
	if callctx.IsValid(c.Caller.DrainToken()) || !c.IsWaitingAt(x.next.Reference()) {
		return
	}
	c.Caller = c.Caller.WithToken(t)
	if to := x.bypassFor(c); to != nil {
		c.Divert(x.checkMove(c, to))
	}
}
