package engine

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A Ref is a reference of the program to an object. The nil *Ref is null. The garbage collector releases a Ref, unless Release does.
type Ref struct {
	// These do not change after r was made, except for err if the call that returns r is refused:
	err           error        // of a broken reference; otherwise nil
	own           *object      // the object, if object.ref made r; otherwise nil
	client        capnp.Client // that r was made from, if any. r owns it. go-capnp keeps more data with it, such as that of a live reference
	isIntercepted bool         // calls go through client: see Intercept
	isOfMessage   bool         // only a message has r, until its turn: see Table.bind

	// e is the vat that calls go through. For a new object, it is set when the object is first called or passed on. The loop of e owns to
	// and waiters.
	e       atomic.Pointer[Engine]
	to      graph.Destination // held; nil before the first use of own
	waiters []*waiter         // of Resolve

	// Any goroutine may use these:
	isReleased atomic.Bool
	detours    atomic.Int32                    // calls that go through the loop, and may not be in the object's queue yet: see direct.go
	local      atomic.Pointer[binding]         // the object of this vat that r has settled on, or nil
	outbox     atomic.Pointer[outbox]          // of one-way messages
	host       atomic.Pointer[session.Session] // where the next call probably goes. It waits while the queue of this session is full
	window     atomic.Pointer[Window]          // of streaming calls
}

// ErrNull is the error of a call on null.
var ErrNull = errors.New("call on a null reference")

// releasedTarget is where all released references lead.
var releasedTarget = &graph.Broken{Err: errors.New("call on a reference that was released")}

// NewRef returns a reference for the program to d. It takes ownership of d.
func NewRef(e *Engine, d graph.Destination) *Ref {
	r := &Ref{to: d}
	r.e.Store(e)
	r.begin()
	return r
}

// begin counts r, and makes the garbage collector release it.
func (r *Ref) begin() {
	runtime.SetFinalizer(r, (*Ref).finalize)
	forced.held.Add(1)
	if !InBubble() { // where a timer would run on fake time
		forced.schedule()
	}
}

// finalize is called by the garbage collector, outside of the synctest bubble that the vat may run in.
func (r *Ref) finalize() { r.release((*Engine).Drop) }

// Lead sets the destination of r, which NewRef has made without one, in a turn. It takes ownership of d.
func (r *Ref) Lead(d graph.Destination) { r.to = d }

// Broken returns a reference whose calls fail with err.
func Broken(err error) *Ref {
	r := &Ref{err: err}
	r.isReleased.Store(true) // There is nothing to release, and begin has not counted r.
	return r
}

// Release releases r now. r may be null.
func (r *Ref) Release() {
	if r != nil {
		runtime.SetFinalizer(r, nil)
		r.release(r.post)
	}
}

// post hands the release of r to e. The message to a peer waits for the next one anyway, so it is not worth waking a goroutine.
func (r *Ref) post(e *Engine, event turns.Event) {
	if r.host.Load() != nil && !e.IsInBubble() {
		e.Loop.Defer(event)
	} else {
		e.Loop.Post(event)
	}
}

// release releases r in a turn that post starts.
func (r *Ref) release(post func(*Engine, turns.Event)) {
	if r.isReleased.Swap(true) {
		return
	}
	forced.held.Add(-1)
	if e := r.e.Load(); e != nil {
		post(e, (*releasing)(r))
	} else if r.own != nil {
		r.own.unuse()
	}
}

// releasing is the event that a reference is released.
type releasing Ref

func (r *releasing) Handle() {
	if r.own != nil {
		r.e.Load().After(r.own.unuseLater(r.e.Load()))
	}
	if r.to == nil { // It has made only direct calls, or none.
		r.to = releasedTarget
	} else {
		(*Ref)(r).breakOff(releasedTarget)
		if c := r.client; c.IsValid() {
			r.e.Load().After(turns.Func(c.Release))
		}
	}
}

// breakOff makes r lead nowhere, in a turn.
func (r *Ref) breakOff(broken *graph.Broken) {
	d := r.to
	r.to = broken
	for _, w := range slices.Clone(r.waiters) {
		w.promise.Unwatch(w)
		w.check()
	}
	d.Release()
}

// engineFor returns the vat that calls on r go through. A new object gets the vat of the method that calls it first, or a vat of its
// own.
func (r *Ref) engineFor(ctx context.Context) *Engine {
	if e := r.e.Load(); e != nil {
		return e
	}
	e, _ := Serving(ctx)
	if e == nil {
		e = NewAlone()
	}
	r.e.CompareAndSwap(nil, e)
	return r.e.Load()
}

// destination returns the destination of r, in a turn of its vat. The caller must not release it.
func (r *Ref) destination() graph.Destination {
	if r.to == nil {
		r.to = r.own.in(r.e.Load())
	}
	return r.to
}

// DestinationFor returns the destination of r for a message of e, in a turn of e. r must not lead through another vat: see localize. The
// caller must release the result.
func (r *Ref) DestinationFor(e *Engine) graph.Destination {
	switch {
	case r.err != nil:
		return &graph.Broken{Err: ExceptionOf(r.err)}
	case r.own != nil && r.e.Load() != e && !r.e.CompareAndSwap(nil, e):
		return r.own.in(e) // The object serves several vats.
	}
	return r.destination().Hold()
}

var errOfOther = errors.New("the object that was offered belongs to another vat")

// Offered is like DestinationFor, for the bootstrap capability of e. It returns nil if r is null.
func (r *Ref) Offered(e *Engine) graph.Destination {
	switch {
	case r == nil:
		return nil
	case r.err == nil && r.own == nil && r.e.Load() != e:
		return &graph.Broken{Err: ExceptionOf(errOfOther)}
	}
	return r.DestinationFor(e)
}

// localize replaces references that lead through another vat of this program with references that lead through e.
func localize(e *Engine, refs []*Ref) {
	for i, r := range refs {
		if from := r.e.Load(); from != nil && from != e && r.own == nil {
			refs[i] = convert(from, e, r)
		}
	}
}

// convert returns a reference through e for r, which leads through another vat.
func convert(from, e *Engine, r *Ref) *Ref {
	var local *binding
	from.Loop.Run(func() { local = bindingAt(graph.End(r.to)) })
	switch {
	case local != nil:
		return local.ref()
	case from.Clients == nil || e.Clients == nil:
		return Broken(errors.New("a promise of an object that no vat has called cannot be passed on: wait for it with Resolve"))
	}
	var c capnp.Client
	from.Loop.Run(func() { c = from.Clients.Client(r.to.Hold()) })
	defer c.Release()
	return NewRef(e, e.Clients.Find(c))
}

// IsSame reports whether r and other are known to refer to the same object. Both may be null.
func (r *Ref) IsSame(other *Ref) bool {
	switch {
	case r == other:
		return true
	case r == nil, other == nil, r.err != nil, other.err != nil:
		return false
	}
	return r.end() == other.end()
}

// end returns the object that r leads to. For an object in another vat, it returns the destination
// through which the vat of r reaches the object.
func (r *Ref) end() any {
	e := r.e.Load()
	switch {
	case r.own != nil:
		return r.own
	case e == nil: // The call that returns r was not sent yet.
		return r
	}
	var end graph.Destination
	e.Loop.Run(func() { end = graph.End(r.to) })
	if end == releasedTarget { // All released references lead there.
		return r
	}
	if b := bindingAt(end); b != nil {
		return b.object
	}
	return end
}

var errNoSelf = errors.New("vat.Self: the context is not that of a method which a vat has called")

// Self returns a reference to the object whose method, callback or constructor got ctx.
func Self(ctx context.Context) (self *Ref) {
	if m := IncomingOf(ctx); m != nil && m.direct() != nil {
		return m.binding.self()
	}
	if e, call := Serving(ctx); call != nil {
		e.Loop.Run(func() { self = newSettledRef(e, call.Object.Hold()) })
		return self
	}
	if s := actors.ScopeOf(ctx); s != nil {
		return bindingOf(s.Host()).self()
	}
	return Broken(errNoSelf)
}

// Resolve waits until r leads to a known object. If it never will, Resolve returns the reason. r may be null.
func (r *Ref) Resolve(ctx context.Context) error {
	switch {
	case r == nil:
		return ErrNull
	case r.err != nil:
		return r.err
	}
	e, w := r.engineFor(ctx), &waiter{of: r, done: make(chan error, 1)}
	e.Loop.Do(turns.Func(w.check))
	select {
	case err := <-w.done:
		return err
	case <-ctx.Done():
		e.Loop.Do(turns.Func(func() {
			if w.promise != nil {
				w.promise.Unwatch(w)
				w.end()
			}
		}))
		return CallerError(ctx)
	}
}

// A waiter waits until a promise resolves.
type waiter struct {
	of      *Ref
	promise *graph.Reference // nil unless w waits; belongs to the loop
	done    chan error
}

// Moved implements graph.Watcher.
func (w *waiter) Moved(*graph.Reference) { w.check() }

// check ends w if the destination is known, or waits for its next change.
func (w *waiter) check() {
	to := session.Behind(w.of.destination(), nil)
	graph.PickUpEagerly(to)
	end := graph.End(to)
	if r, ok := end.(*graph.Reference); ok && r.State() != graph.AtContact {
		if w.promise == nil {
			w.of.waiters = append(w.of.waiters, w)
		}
		w.promise = r
		r.Watch(w)
		return
	}
	w.end()
	var err error
	if b, ok := end.(*graph.Broken); ok {
		err = ErrorOf(b.Err)
	}
	w.done <- err
}

func (w *waiter) end() {
	w.promise = nil
	w.of.waiters = slices.DeleteFunc(w.of.waiters, func(x *waiter) bool { return x == w })
}
