package peers

import (
	"context"
	"fmt"
	"slices"

	"github.com/vatwork/vatwork/internal/stop"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

var errShutdown = rpc.Refusing("the vat is shutting down")

// closing returns the exception that ends sessions when the vat closes.
func (ps *Peers) closing() *rpc.Exception {
	return rpc.Closing(fmt.Sprintf("the vat %s is closing", ps.NameOf(ps.self)))
}

// CloseAll ends all sessions and connections, and stops accepting. It returns when no goroutine is
// left.
func (ps *Peers) CloseAll() error {
	ps.loop.Run(func() {
		ps.cancel(ps.closing()) // first, in case the turn fails
		for _, p := range ps.live {
			p.session.Abort(ps.closing())
		}
	})
	ps.loop.Run(func() {}) // After this turn, Close was called for all sessions, and no new goroutine starts.
	err := ps.cfg.Network.Close()
	ps.goroutines.Wait()
	return err
}

// BeginDrain prepares a shutdown: see session.Drain. It refuses nothing yet.
func (ps *Peers) BeginDrain(abortsOwnCalls bool) {
	isBackground := func(m rpc.Method) bool { return stop.IsBackground(m.Interface, m.Ordinal) }
	ps.loop.Run(func() {
		ps.cfg.Core.BeginDrain(session.Drain{Refusal: errShutdown, IsBackground: isBackground, AbortsOwnCalls: abortsOwnCalls})
	})
}

// FinishRound waits until the calls that are in flight now have returned, in both directions, or ctx is done. From
// then on, new calls and connections are refused, except for what may be callbacks.
func (ps *Peers) FinishRound(ctx context.Context) {
	ps.loop.Run(ps.cfg.Core.BeginRound)
	ps.await(ctx, func() bool { return !ps.cfg.Core.HasEarlierCalls() })
}

// EndCallbacks refuses callbacks, too, except on objects that this vat has passed in a call that is still in flight.
func (ps *Peers) EndCallbacks() { ps.loop.Run(ps.cfg.Core.EndCallbacks) }

// EndLending refuses further loans: see session.Core.MayLend.
func (ps *Peers) EndLending() { ps.loop.Run(ps.cfg.Core.EndLending) }

// ProbeIdle closes the sessions without calls whose peers don't answer within Limits.Probe. It does not wait for that.
func (ps *Peers) ProbeIdle() {
	ps.loop.Do(turns.Func(func() {
		for _, s := range ps.cfg.Core.Sessions() {
			if p := ps.find(s.Peer()); p != nil && !s.HasCalls() {
				p.suspect("this vat is shutting down")
			}
		}
	}))
}

// Drain waits until no call is in flight, in either direction, and peers have picked up what this vat has handed off.
// If ctx is done first, the error wraps its cause, and counts and names the calls.
func (ps *Peers) Drain(ctx context.Context) error {
	return ps.drain(ctx, func() bool { return !ps.cfg.Core.HasCalls() && !ps.cfg.Core.HasIntroductions() })
}

// DrainCalls is like Drain, but doesn't wait for pickups.
func (ps *Peers) DrainCalls(ctx context.Context) error {
	return ps.drain(ctx, func() bool { return !ps.cfg.Core.HasCalls() })
}

func (ps *Peers) drain(ctx context.Context, isDone func() bool) error {
	if ps.await(ctx, isDone) {
		return nil
	}
	return fmt.Errorf("%s: %w", ps.inFlight(), context.Cause(ctx))
}

// A drainWait is a call of await.
type drainWait struct {
	isDone func() bool
	end    func()
}

// await waits until isDone, which runs in turns, returns true, or the vat has closed. It returns false if ctx is done first.
func (ps *Peers) await(ctx context.Context, isDone func() bool) bool {
	done, end := context.WithCancel(ps.ctx)
	defer end()
	w := &drainWait{isDone, end}
	ps.loop.Run(func() {
		ps.drains = append(ps.drains, w)
		ps.afterTurn()
	})
	select {
	case <-done.Done():
	case <-ctx.Done():
	}
	ps.loop.Run(func() { ps.drains = slices.DeleteFunc(ps.drains, func(x *drainWait) bool { return x == w }) })
	return done.Err() != nil
}

func (ps *Peers) endDrains() {
	for _, w := range ps.drains {
		if w.isDone() {
			w.end()
		}
	}
}
