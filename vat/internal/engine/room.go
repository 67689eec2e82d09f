package engine

//lint:file-ignore SA1019 These names are deprecated only for other modules.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/errcode"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/internal/syncutil/pool"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/deadlock"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A roomWait is the wait of a sender for room for a one-way message or stream item: in a mailbox, a lane, a trunk or a window.
// All such waits go through its await. It implements awaited, deadlock.Wait and deadlock.Room.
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

	seeker atomic.Pointer[deadlock.Seeker] // while a method waits, and looks for cycles
}

// errRerouted ends a wait for the lane of a receiver that the reference no longer leads to.
var errRerouted = errors.New("the reference has another lane")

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
	return &roomWait{e: e, ctx: ctx, sender: senderOf(ctx), isOneWay: m == posted, local: local, to: r, lane: l}
}

// credit returns what w waits for, unless that is a window or a trunk.
func (w *roomWait) credit() *mailbox.Credit {
	if w.local != nil {
		return w.local.box.Credit()
	}
	return w.lane.Credit
}

// progress returns a number that changes when the receiver is known to have made progress.
func (w *roomWait) progress() (n uint32) {
	if w.window != nil {
		_, n = w.window.Progress()
	} else if w.trunk != nil {
		_, n = w.trunk.Progress()
	}
	if w.local != nil {
		return n + w.local.box.Credit().Progress()
	}
	return n + w.lane.Credit.Progress() + w.lane.Begun()
}

// askAfter is how long a sender waits before it asks a remote receiver about its progress.
const askAfter = 500 * time.Millisecond

// await implements mailbox.Awaiter. Its errors are for the sender, except for errRerouted.
func (w *roomWait) await(ready <-chan struct{}) (err error) {
	if w.to != nil {
		w.e.Loop.Flush() // The room may be taken by an open parcel.
	}
	seen := w.progress()
	if mailbox.AwaitBriefly(w.ctx, ready) {
		return nil
	}
	name, holdsUp := w.describeSender()
	if c := actors.ConstructionOf(w.ctx); c != nil {
		name, holdsUp = actorOf(w.ctx).shortName()+"'s constructor", true
		defer w.e.detector.addConstructor(&constructorWait{c, w, name})()
	}
	var p mailbox.Patience
	if name != "" || holdsUp || w.mayMove() || callctx.OptionsOf(w.ctx).Streams != nil {
		p = w.patience(name, holdsUp, seen)
	}
	waitFor(w.ctx, w, func() { err = p.Await(w.ctx, ready) })
	if err == mailbox.ErrStalled {
		return &rpc.Exception{Type: rpc.Overloaded, Reason: err.Error()}
	} else if err != nil && err == w.ctx.Err() {
		return fault.CallerError(w.ctx)
	}
	return err
}

// patience returns how a sender waits that describeSender has described. seen is the progress when it began.
func (w *roomWait) patience(name string, holdsUp bool, seen uint32) mailbox.Patience {
	observer, mayStall := callctx.OptionsOf(w.ctx).Streams, w.isOneWay && holdsUp
	hasAdvanced := func(waited time.Duration) bool {
		if w.progress() == seen && w.lane != nil && waited >= askAfter && (mayStall || observer != nil) {
			w.lane.AskBegun(w.to.destination)
		}
		before := seen
		seen = w.progress()
		return seen != before
	}
	var probedAt time.Duration
	seeker := deadlock.NewSeeker()
	if name != "" && holdsUp {
		w.seeker.Store(seeker)
	}
	look := func(idle time.Duration) error {
		if w.mayMove() && w.to.hasLeft(w.e, w.lane, w.trunk) {
			return errRerouted
		}
		if idle == 0 && observer != nil {
			observer.Advanced()
		}
		probedAt = min(probedAt, idle)
		isNews := seeker.TakeNews() || idle > 0 && probedAt == 0
		isDue := idle > 0 && (holdsUp || idle >= 2*probedAt) // Others are rarely in a cycle, and there may be thousands.
		if name == "" || !isNews && !isDue {
			return nil
		}
		probedAt = idle
		return w.cycleError(seeker.MakeRoom(w, name, isNews))
	}
	return mailbox.Patience{HasAdvanced: hasAdvanced, Look: look, Wake: seeker.Wake(), MayStall: mayStall}
}

// describeSender names the method that waits, or returns "" if that is unknown. holdsUp reports whether it keeps its own
// mailbox from draining: it has the turn, occupies a pool's worker, or takes up room in a full mailbox.
func (w *roomWait) describeSender() (name string, holdsUp bool) {
	m := IncomingOf(w.ctx)
	if m == nil || m.binding == nil {
		own := runningOn.Of(pool.CurrentGoroutine())
		if own == nil {
			return "", false
		}
		if m = holderOf(w.ctx); m != own {
			return "", true // The method uses an unrelated context, so only the stall rule can help it.
		}
	}
	j := m.job.Load()
	isOccupant := m.Err() == nil && (j != nil && j.hasSlot() || isStreaming(m.call) && m.binding.box.IsFull())
	return (*probedMethod)(m).Name(), isOccupant || !m.wentOn.Load()
}

// mayMove reports whether w waits for a lane or trunk that its reference may leave.
func (w *roomWait) mayMove() bool { return w.lane != nil && w.window == nil && w.to.mayLeave(w.lane) }

// cycleError returns the error for a cycle whose mailboxes have all reached their limit in bytes, or nil if cycle is empty.
func (w *roomWait) cycleError(cycle string) error {
	if cycle == "" {
		return nil
	}
	_, setting := w.doubled()
	e := fault.ExceptionOf(fmt.Errorf("the mailboxes in a cycle of senders are full, and can't grow beyond %s: raise it, or send less at a time: %w",
		setting, errcode.Private(errors.New(cycle))))
	e.Type = rpc.Overloaded
	return e
}

// doubled returns the count of messages that the credit of w can grant, and the setting that limits it.
func (w *roomWait) doubled() (count int, setting string) {
	switch {
	case w.trunk != nil:
		return 0, w.trunk.Setting()
	case w.local != nil:
		return w.local.box.Doubled(), "Admission.Bytes"
	}
	w.e.Loop.Run(func() { count, setting = w.lane.Doubled() })
	return count, setting
}

// Key implements deadlock.Room.
func (w *roomWait) Key() any {
	type key struct {
		place  any
		sender mailbox.Sender
	}
	if w.window != nil {
		return key{w.window, w.sender}
	}
	if w.trunk != nil {
		return key{w.trunk, w.sender}
	}
	return key{w.credit(), w.sender}
}

// Size implements deadlock.Room.
func (w *roomWait) Size() (count int, canGrow bool) {
	if w.window != nil {
		count, _ = w.window.Progress()
		return count, true
	}
	if w.trunk != nil {
		count, _ = w.trunk.Progress()
		return count, false
	}
	used, _ := w.credit().Usage()
	most, _ := w.doubled()
	return used.Count, most > used.Count && w.sender != nil
}

// Grow implements deadlock.Room.
func (w *roomWait) Grow() {
	if w.window != nil {
		w.window.Double()
		return
	}
	count, _ := w.doubled()
	w.credit().Grant(w.sender, count)
}

// Seeker implements deadlock.Room.
func (w *roomWait) Seeker() *deadlock.Seeker { return w.seeker.Load() }

func (w *roomWait) vat() *Engine { return w.e }

func (w *roomWait) trace() (t trace) {
	switch {
	case w.local != nil:
		return trace{what: "room in the mailbox", place: place{full: w.local}}
	case w.lane.IsShared():
		t = (*promised)(w.to).trace()
	case w.lane.Newest() != nil:
		t = w.lane.Newest().(*parcel).trace()
	}
	return trace{what: "room for " + cmp.Or(t.what, "earlier messages"), place: t.place}
}

func (w *roomWait) Detector() *deadlock.Detector { return &w.e.detector.Detector }
func (w *roomWait) Room() deadlock.Room          { return w }
func (w *roomWait) MarkCycle()                   {}

func (w *roomWait) Locate() (deadlock.Place, []deadlock.Edge) {
	return w.trace().forProbe(), []deadlock.Edge{{IsBlocking: true}}
}

// A constructorWait is a constructor that waits for room. It holds up mailboxes like a method, and implements deadlock.Method.
type constructorWait struct {
	construction *actors.Construction
	wait         *roomWait
	name         string
}

func (c *constructorWait) Name() string           { return c.name }
func (c *constructorWait) Waits() []deadlock.Wait { return []deadlock.Wait{c.wait} }

// addConstructor shows c to probes until remove is called.
func (d *detector) addConstructor(c *constructorWait) (remove func()) {
	d.constructors.Store(c, nil)
	return func() { d.constructors.Delete(c) }
}

const maxBlockers = 16 // concurrent methods of an object that a sender's search for a cycle follows; beyond: later ones are ignored

// probedObject implements deadlock.Object.
type probedObject binding

func (o *probedObject) Blockers() (all []deadlock.Method, areAllWaiting bool) {
	b := (*binding)(o)
	if h := b.host(); h != nil {
		for c := range b.e.detector.constructors.Range {
			if c := c.(*constructorWait); c.construction.Blocks(h) {
				return append(all, c), true
			}
		}
	}
	if m := b.holder(); m != nil && !m.isQueued() {
		return append(all, (*probedMethod)(m)), true
	}
	areAllWaiting = true
	for _, work := range b.box.Running() {
		m := callOf(work)
		if m == nil || m.isQueued() {
			continue
		}
		switch j := m.job.Load(); {
		case !isStreaming(m.call) && (j == nil || !j.hasSlot()): // It holds up nothing.
		case !m.isWaiting():
			areAllWaiting = false
		case len(all) < maxBlockers:
			all = append(all, (*probedMethod)(m))
		}
	}
	return all, areAllWaiting
}
