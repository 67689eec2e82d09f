package engine

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/internal/base/goroutine"
	"github.com/vatwork/vatwork/internal/core/mailbox"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A roomWait is the wait of a sender for room for a one-way message or stream item: in a mailbox, a lane, a trunk or a window.
// All such waits go through its await.
//
// A wait that lasts is looked at now and then, on another goroutine. That finds out whether the reference has moved,
// whether the receiver makes progress, and whether the wait is part of a cycle that more room would end.
type roomWait struct {
	e        *Engine
	ctx      context.Context
	sender   mailbox.Sender
	isOneWay bool

	local *binding   // the receiver, if it is known to be in this vat
	to    *Ref       // nil if the message bypasses the loop
	lane  *flow.Lane // of to

	// At most one of these is set. Otherwise the sender waits for the credit of local, or else of lane.
	trunk  *flow.Trunk
	window *flow.Window

	search atomic.Pointer[cycleSearch] // set while a sender waits that holds up its own mailbox
}

// errRerouted ends a wait for the lane of a receiver that the reference no longer leads to.
var errRerouted = errors.New("the reference has another lane")

// The errors of vat.TryOneWay.
var (
	errNoRoom    = &rpc.Exception{Type: rpc.Overloaded, Reason: "no room for another one-way message to this receiver"}
	errQueueFull = &rpc.Exception{Type: rpc.Overloaded, Reason: "no room in the connection's write queue: Limits.QueueBytes"}
)

// senderOf returns the object whose method, callback or constructor got ctx, or nil.
func senderOf(ctx context.Context) mailbox.Sender {
	if o := ctx.Value(senderKey{}); o != nil {
		return o
	}
	if b := actorOf(ctx); b != nil {
		return b.object
	}
	return nil
}

// senderFor is senderOf if that matters to a credit, and otherwise returns nil.
func senderFor(ctx context.Context, c *mailbox.Credit) mailbox.Sender {
	if c.HasGrants() {
		return senderOf(ctx)
	}
	return nil
}

// waitOn returns a wait for l, the lane of r.
func (r *Ref) waitOn(ctx context.Context, e *Engine, l *flow.Lane, m mode) *roomWait {
	local, _ := l.Local.(*binding)
	return &roomWait{e: e, ctx: ctx, sender: senderOf(ctx), isOneWay: m == posted || callctx.OptionsOf(ctx).IsOneWay, local: local, to: r, lane: l}
}

// credit returns what w waits for, unless that is a window or a trunk.
func (w *roomWait) credit() *mailbox.Credit {
	if w.local != nil {
		return w.local.box.Credit()
	}
	return w.lane.Credit
}

// progress returns a number that changes when the receiver is known to have made progress.
func (w *roomWait) progress() uint32 {
	if w.local != nil {
		return w.finished() + w.local.box.Counts().Begun
	}
	return w.finished() + w.lane.Begun()
}

// finished is like progress, but counts only what frees room. Calls can keep beginning while all messages are in a cycle.
func (w *roomWait) finished() (n uint32) {
	if w.window != nil {
		_, n = w.window.Progress()
	} else if w.trunk != nil {
		_, n = w.trunk.Progress()
	}
	return n + w.credit().Progress()
}

// askAfter is how long a sender waits before it asks a remote receiver about its progress.
const askAfter = 500 * time.Millisecond

// await implements mailbox.Awaiter. Its errors are for the sender, except for errRerouted.
func (w *roomWait) await(ready <-chan struct{}) (err error) {
	if w.to != nil {
		w.e.Loop.Flush() // The room may be taken by an open parcel.
	}
	if w.isOneWay && callctx.OptionsOf(w.ctx).IsTry {
		if w.mayMove() && w.to.hasLeft(w.e, w.lane, w.trunk) { // Only a message or this check updates the reference's lane.
			return errRerouted
		}
		return errNoRoom
	}
	seen := w.progress()
	if mailbox.AwaitBriefly(w.ctx, ready) {
		return nil
	}
	method, holdsUp := w.findSender()
	constructor := host.ConstructionOf(w.ctx)
	holdsUp = holdsUp || constructor != nil
	search := w.e.detector.beginSearch(w, method, constructor, holdsUp)
	defer search.end()
	var p mailbox.Patience
	if search != nil || holdsUp || w.mayMove() || callctx.OptionsOf(w.ctx).Streams != nil {
		p = w.patience(search, holdsUp, seen)
	}
	waitFor(w.ctx, w, func() { err = p.Await(w.ctx, ready) })
	if errors.Is(err, mailbox.ErrStalled) {
		return &rpc.Exception{Type: rpc.Overloaded, Reason: err.Error()}
	} else if err != nil && err == w.ctx.Err() {
		return fault.CallerError(w.ctx)
	}
	return err
}

// patience returns what to check during the wait. search may be nil. seen is the receiver's progress when the wait began.
func (w *roomWait) patience(search *cycleSearch, holdsUp bool, seen uint32) mailbox.Patience {
	observer, mayStall := callctx.OptionsOf(w.ctx).Streams, w.isOneWay && holdsUp
	hasAdvanced := func(waited time.Duration) bool {
		if w.progress() == seen && w.lane != nil && waited >= askAfter && (mayStall || observer != nil) {
			w.lane.AskBegun(w.to.destination)
		}
		before := seen
		seen = w.progress()
		return seen != before
	}
	finished, finishedAt := w.finished(), time.Now()
	look := func(idle time.Duration) error {
		if w.mayMove() && w.to.hasLeft(w.e, w.lane, w.trunk) {
			return errRerouted
		}
		if idle == 0 && observer != nil {
			observer.Advanced()
		}
		if now := w.finished(); now != finished {
			finished, finishedAt = now, time.Now()
		}
		if full := time.Since(finishedAt); full >= askAfter {
			idle = max(idle, full)
		}
		return search.look(idle)
	}
	return mailbox.Patience{HasAdvanced: hasAdvanced, Look: look, Wake: search.due(), MayStall: mayStall}
}

// findSender returns the method that waits, or nil if that is unknown. holdsUp reports whether it keeps its own
// mailbox from draining: it has the turn, occupies a pool's worker, or takes up room in a full mailbox.
func (w *roomWait) findSender() (m *Incoming, holdsUp bool) {
	m = IncomingOf(w.ctx)
	if m == nil {
		own := runningOn.Of(goroutine.Current())
		if own == nil {
			return nil, false
		}
		if m = holderOf(w.ctx); m != own {
			return nil, true // The method uses an unrelated context, so only the stall rule can help it.
		}
	}
	j := m.job.Load()
	isOccupant := m.Err() == nil && (j != nil && j.hasSlot() || isStreaming(m.call) && m.binding.box.IsFull())
	return m, isOccupant || !m.wentOn.Load()
}

// mayMove reports whether w waits for a lane or trunk that its reference may leave.
func (w *roomWait) mayMove() bool { return w.lane != nil && w.window == nil && w.to.mayLeave(w.lane) }

func (w *roomWait) vat() *Engine { return w.e }

// awaitQueue waits for room in the write queue of the connection to host.
func (c *Call) awaitQueue(ctx context.Context, host *session.Session) error {
	switch ctx = c.roomContext(ctx); {
	case c.mode.waitsForRoom() && callctx.OptionsOf(ctx).IsTry: // Hooks may have replaced c.options.
		if c.e.Connections.AwaitRoom(doneContext, host) != nil {
			return errQueueFull
		}
	case c.e.Connections.AwaitRoom(ctx, host) != nil:
		return fault.CallerError(ctx)
	}
	return nil
}

var doneContext = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()
