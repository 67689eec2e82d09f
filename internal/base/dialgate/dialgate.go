package dialgate

import (
	"context"
	"sync/atomic"
)

// A Gate stands between the connect and the handshake of one dial. The network and the vat race for it: either the handshake begins, or
// the gate is shut.
type Gate struct {
	state  atomic.Int32
	cancel context.CancelFunc
}

const (
	unknown    = iota // The dial hasn't begun, or its network doesn't use the gate.
	connecting        // Nothing has been sent.
	passed
	shut
)

type key struct{}

// New returns a gate, and the context for its dial. The caller must call Done.
func New(ctx context.Context) (context.Context, *Gate) {
	g := new(Gate)
	ctx, g.cancel = context.WithCancel(context.WithValue(ctx, key{}, g))
	return ctx, g
}

// Done releases the dial's context.
func (g *Gate) Done() { g.cancel() }

// Begin promises that the dial with ctx calls Pass before it sends anything.
func Begin(ctx context.Context) {
	if g, ok := ctx.Value(key{}).(*Gate); ok {
		g.state.CompareAndSwap(unknown, connecting)
	}
}

// Pass reports whether the dial with ctx may begin a handshake.
func Pass(ctx context.Context) bool {
	g, ok := ctx.Value(key{}).(*Gate)
	return !ok || g.state.CompareAndSwap(connecting, passed) || !g.IsShut()
}

// Shut cancels the dial if it hasn't connected, and reports whether it did. g may be nil.
func (g *Gate) Shut() bool {
	if g == nil || !g.state.CompareAndSwap(connecting, shut) {
		return false
	}
	g.cancel()
	return true
}

// IsShut reports whether Shut has canceled the dial.
func (g *Gate) IsShut() bool { return g.state.Load() == shut }
