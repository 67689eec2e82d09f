package peers

import (
	"context"
	"fmt"
	"strings"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

var errShutdown = rpc.Closing("the vat is shutting down")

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

// Drain refuses new connections, and new calls of peers. It waits until no call of a peer runs, and all
// peers have returned the calls of this vat, and have picked up what it has handed off. Meanwhile, it accepts calls that an
// open call of this vat may wait for. If ctx ends first, the error wraps its cause and names the peers of calls in flight.
func (ps *Peers) Drain(ctx context.Context) error { return ps.drain(ctx, true) }

// DrainCalls is like Drain, but doesn't wait for pickups.
func (ps *Peers) DrainCalls(ctx context.Context) error { return ps.drain(ctx, false) }

func (ps *Peers) drain(ctx context.Context, awaitsPickups bool) error {
	drained, end := context.WithCancel(context.Background())
	defer end()
	ps.loop.Run(func() {
		ps.drained, ps.awaitsPickups = end, awaitsPickups
		ps.cfg.Core.RefuseCalls(errShutdown)
		ps.afterTurn()
	})
	select {
	case <-drained.Done():
	case <-ps.ctx.Done():
	case <-ctx.Done():
		if drained.Err() == nil { // Otherwise nothing was in flight.
			return fmt.Errorf("calls in flight: %s: %w", ps.inFlight(), context.Cause(ctx))
		}
	}
	return nil
}

// maxDescribed is how many different calls inFlight describes.
const maxDescribed = 10

// inFlight describes the calls that Drain waits for, such as "Room.say from alice, 2 calls of Ledger.add to carol".
func (ps *Peers) inFlight() string {
	type call struct {
		method rpc.Method
		route  string // from whom, or to whom
	}
	var all []call
	count := map[call]int{}
	add := func(methods []rpc.Method, route string) {
		for _, m := range methods {
			c := call{m, route}
			if count[c]++; count[c] == 1 {
				all = append(all, c)
			}
		}
	}
	handoffs := 0
	ps.loop.Run(func() {
		handoffs = ps.cfg.Core.Introductions()
		for _, s := range ps.cfg.Core.Sessions() {
			sent, received := s.InFlight()
			add(sent, " to "+ps.NameOf(s.Peer()))
			add(received, " from "+ps.NameOf(s.Peer()))
		}
	})
	var texts []string
	for _, c := range all[:min(maxDescribed, len(all))] {
		what := "a call"
		if c.method != (rpc.Method{}) {
			what = ps.cfg.MethodName(c.method)
		}
		if n := count[c]; n > 1 {
			what = fmt.Sprintf("%d calls of %s", n, what)
		}
		texts = append(texts, what+c.route)
	}
	if more := len(all) - maxDescribed; more > 0 {
		texts = append(texts, fmt.Sprintf("and %d others", more))
	}
	if handoffs > 0 {
		texts = append(texts, fmt.Sprintf("handoffs that were not picked up: %d", handoffs))
	}
	return strings.Join(texts, ", ")
}
