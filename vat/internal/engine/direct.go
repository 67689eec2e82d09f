package engine

import (
	"context"
	"errors"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/pool"
	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// This file is the fast path for local calls. A call on a reference that has settled on an object of its own vat goes
// straight into that object's queue, and its results straight back. It takes no turn of the vat's loop, so independent
// actors share no lock.
//
// All other calls take a detour through the loop: those on promises, relays and narrowed references, and those that pass
// or pipeline references. To keep the order, a call goes direct only when all earlier detours of its reference have
// reached the queue.

// plainPath turns the fast paths off if the linker sets it, so that the tests can run without them.
var plainPath string

// HasFastPath reports whether the fast paths are on.
func HasFastPath() bool { return plainPath == "" }

// A direct is a call that has bypassed the loop, or a callback of an actor. Its session.Call has no Object, and its
// Results are unused unless it is upgraded.
type direct struct {
	Incoming
	memory   session.Call
	named    *capnp.Method         // nil for a batched message
	caller   *Call                 // nil for a callback or a batched message
	callback func(context.Context) // runs in place of a method; otherwise nil
	message  *messageCall          // that d is part of, or nil
	state    atomic.Int32
}

// The states of a direct call. Only pending ever changes.
const (
	pending   int32 = iota
	answered        // The caller has its outcome.
	abandoned       // The caller has given up.
	upgraded        // The rest of the call goes through the loop.
)

// direct returns the direct call that m is part of, or nil.
func (m *Incoming) direct() *direct {
	if m.call == nil {
		return nil
	}
	d, _ := m.call.Owner.(*direct)
	return d
}

// direct returns the other half of a call that has bypassed the loop, or nil.
func (c *Call) direct() *direct {
	if !c.isDirect {
		return nil
	}
	return c.local.Owner.(*direct)
}

func (b *binding) newDirect(m *capnp.Method) *direct {
	d := &direct{named: m}
	d.init(b, rpc.Method{Interface: m.InterfaceID, Ordinal: m.MethodID})
	return d
}

func (d *direct) init(b *binding, m rpc.Method) {
	d.memory.Owner, d.memory.Method = d, m
	d.Running.Begin(b.e, &d.memory)
	d.entry, d.call = entry{binding: b, work: &d.Incoming}, &d.memory
}

// DoAs queues a callback of an actor, which gets a context like that of a method.
func (b *binding) DoAs(m *capnp.Method, f func(context.Context)) {
	d := b.newDirect(m)
	d.callback = f
	b.enqueueDirect(&d.entry)
}

// enqueueDirect adds x to the queue, and wakes a goroutine for it if the object is idle. Go runs that goroutine next on
// the same thread, so a caller that now waits, or a method that returns, hands its thread over.
func (b *binding) enqueueDirect(x *entry) {
	switch {
	case b.enqueue(x) == nil:
	case b.e.inBubble:
		go (*directRun)(b).Do()
	default:
		pool.GoWarm((*directRun)(b))
	}
}

type directRun binding

func (b *directRun) Do() { (*run)(b).Run(nil) }

// newSettledRef is like NewRef, in a turn. Calls on the reference go direct if d is an object of this vat.
func newSettledRef(e *Engine, d graph.Destination) *Ref {
	r := NewRef(e, d)
	r.beginDetour() // Earlier calls of whoever passed the reference may still be on their way to the queue.
	r.endDetour()
	return r
}

// beginDetour counts a call that is about to go through the loop.
func (r *Ref) beginDetour() { r.detours.Add(1) }

// endDetour is called in the turn that has put such a call on the reference.
func (r *Ref) endDetour() {
	b := settledOn(r.to)
	if b == nil {
		r.detours.Add(-1)
		return
	}
	r.local.Store(b)
	b.e.After((*detourEnded)(r)) // The call reaches the queue after the turn, and before the tasks.
}

type detourEnded Ref

func (r *detourEnded) Do() { r.detours.Add(-1) }

// settledOn returns the object that d leads to for good, with nothing in between that holds or checks calls, or nil.
func settledOn(d graph.Destination) *binding {
	for {
		r, isReference := d.(*graph.Reference)
		if !isReference {
			break
		}
		if r.State() != graph.Fixed {
			return nil
		}
		d = r.Via()
	}
	if b := bindingAt(d); b != nil && !b.isForeign() {
		return b
	}
	return nil
}

// settled returns the object of vat e that r has settled on, or nil.
func (r *Ref) settled(e *Engine) *binding {
	b := r.local.Load()
	if b == nil && r.own != nil && !r.own.isForeign() {
		r.own.mu.Lock()
		b = r.own.bindingLocked(e)
		r.own.mu.Unlock()
		r.local.Store(b)
	}
	return b
}

func (o *object) isForeign() bool {
	s, isServer := o.runner.(*Server)
	return isServer && s.IsForeign
}

// directTarget returns the object whose queue c may enter directly, or nil.
func (c *Call) directTarget() *binding {
	if plainPath != "" || c.raw != nil || c.follows || len(c.params.Refs)+len(c.pipelined) > 0 {
		return nil
	}
	switch c.method.InterfaceID {
	case vatnet.Watched_TypeID, vatnet.Serving_TypeID, vatnet.Described_TypeID, vatnet.Narrowing_TypeID:
		return nil // The vat answers these in place of the object.
	}
	// In this order, because endDetour sets local before the detour has ended.
	if b := c.to.settled(c.e); c.to.detours.Load() == 0 && !c.to.isReleased.Load() {
		return b
	}
	return nil
}

// sendDirect puts c into the queue of its object, or reports false if c has to go through the loop.
func (c *Call) sendDirect() bool {
	if !c.mode.isAwaited() && c.mode != posted {
		return false
	}
	b := c.directTarget()
	if b == nil || !b.tryUse() {
		return false
	}
	d := b.newDirect(c.method)
	d.memory.Size, d.memory.Caller, d.memory.Results = c.local.Size, c.local.Caller, c.local.Results
	if a, isActor := b.runner.(hosted); isActor && a.reserve(&d.memory) != nil {
		b.unuse()
		return false // The loop counts the refusal.
	}
	if c.mode == posted {
		b.listReceiver()
	}
	d.caller, c.isDirect, c.local.Owner = c, true, d
	d.args, c.local.Content = c.local.Content.(*wire.Content), nil
	if b.e.IsObserved() {
		d.began = b.e.uptime()
	}
	b.enqueueDirect(&d.entry)
	return true
}

// conclude hands the outcome of a method to the caller. It reports false if that needs the loop.
func (d *direct) conclude() (isDone bool) {
	if d.message != nil {
		d.message.conclude()
		return true
	}
	hasRefs := d.err == nil && (len(d.results.Refs) > 0 || d.caps != nil)
	if d.ending == tailCalled {
		return false
	}
	if hasRefs {
		d.upgrade()
		return false
	}
	isOverdue := d.err != nil && errors.Is(d.Err(), context.DeadlineExceeded) // The caller gets the error of its own context.
	if d.End(); d.callback == nil {
		d.binding.unuse() // first, because the caller may release the object next, and wait for its Shutdown
	}
	isTaken := !isOverdue && d.answer(d.content, d.err) && d.err == nil && !isStreaming(d.call)
	if d.content != nil && !isTaken {
		d.content.Release()
	}
	return true
}

// answer gives the caller the results or err, and reports false if the caller has no use for them.
func (d *direct) answer(results *wire.Content, err error) bool {
	c := d.caller
	if c == nil || !d.state.CompareAndSwap(pending, answered) {
		return false
	}
	if err != nil {
		err = ExceptionOf(err)
	} else if c.mode != posted {
		c.content = results
	}
	c.end(err).Do()
	return true
}

// upgrade leaves the answer to the loop, because the results have references or come from a tail call. The method's
// goroutine calls it, once.
func (d *direct) upgrade() {
	if !d.state.CompareAndSwap(pending, upgraded) { // The caller has its outcome already.
		e := d.binding.e
		d.memory.Results = e.Core.NewResponse(nil)
		e.Loop.Do(turns.Func(d.memory.Results.Forget))
	}
}

// awaitDirect waits for the outcome of a direct call, or until the context ends.
func (c *Call) awaitDirect() {
	if ended := c.ctx.Done(); ended != nil {
		select {
		case <-c.done:
			return
		case <-ended:
			c.giveUpDirect()
		}
	}
	<-c.done
}

func (c *Call) giveUpDirect() {
	d := c.direct()
	if !d.state.CompareAndSwap(pending, abandoned) {
		if d.state.Load() == upgraded {
			c.e.Loop.Do(turns.Func(c.GiveUp))
		}
		return
	}
	err := CallerError(c.ctx)
	if why := d.binding.Busy(); why != "" && c.e.Describe != nil { // Without Describe, the vat hides its methods.
		err = explainWait(err, errors.New(why))
	}
	if d.cancel(IsForgotten(c.ctx), nil) {
		d.drop(context.Canceled)
	}
	c.end(err).Do()
}
