package engine

import (
	"errors"
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// An object runs its methods one at a time. Each vat with a reference to the object has a binding.
type object struct {
	runner
	queue queue

	users      atomic.Int32           // references of the program, bindings in use, and direct calls
	isReceiver atomic.Bool            // first is among the receivers of its vat
	credit     atomic.Pointer[credit] // of local senders of one-way messages; nil before the first one

	mu    sync.Mutex // guards what follows, and the lists of bindings
	first binding    // most objects are in one vat
	more  []*binding
}

// A runner runs the methods of an object: a *Server, an actor or a *Pool.
type runner interface {
	// aside returns a function that answers c in place of a method, without waiting for other calls, or nil. aside is called between
	// turns, so it must not block, but the function may.
	aside(b *binding, c *session.Call) func(*Incoming) error
	// admit reports whether c may wait for its method. Otherwise, it has answered c. It is called between turns, too.
	admit(b *binding, c *session.Call) bool
	// run runs the method of m.
	run(m *Incoming) error
	// answered is called before the caller of an admitted call gets the answer, because it may then make the next call at once.
	answered(c *session.Call)
	// close is called when nothing refers to the object any more. e is the first vat that the object was in, or nil.
	close(e *Engine)

	// Holdup says why calls wait although no method has begun, or returns "".
	Holdup() string

	Name() string                                     // for logs
	withNames(e *Engine, m capnp.Method) capnp.Method // adds the names in the schema to m, if they are known
	Interfaces() []uint64
}

// A binding is an object in one vat. It is the Host of a session.Object.
type binding struct {
	*object
	e  *Engine
	in *session.Object // nil while nothing in the vat refers to the object; belongs to the loop of e
}

var (
	_ Host         = (*binding)(nil)
	_ Known        = (*binding)(nil)
	_ actors.Queue = (*binding)(nil)
)

// bindingAt returns the binding that d is the destination for, in a turn, or nil.
func bindingAt(d graph.Destination) (b *binding) {
	if o, isObject := d.(*session.Object); isObject {
		b, _ = o.Host.(*binding)
	}
	return b
}

// ref returns another reference to o.
func (o *object) ref() *Ref {
	o.users.Add(1)
	r := &Ref{own: o}
	r.begin()
	return r
}

// in returns the destination for o in the vat of e, in a turn of that vat. The caller must release it.
func (o *object) in(e *Engine) *session.Object {
	o.mu.Lock()
	defer o.mu.Unlock()
	b := o.bindingLocked(e)
	if b.in != nil {
		b.in.Hold()
		return b.in
	}
	o.users.Add(1)
	b.in = e.Core.NewObject(b)
	return b.in
}

// bindingLocked returns the binding for e. The caller must hold mu.
func (o *object) bindingLocked(e *Engine) *binding {
	if o.first.e == nil {
		o.first.object, o.first.e = o, e
	}
	if o.first.e == e {
		return &o.first
	}
	for _, b := range o.more {
		if b.e == e {
			return b
		}
	}
	b := &binding{object: o, e: e}
	o.more = append(o.more, b)
	return b
}

// tryUse adds a user, unless the object is closed.
func (o *object) tryUse() bool {
	for n := o.users.Load(); n > 0; n = o.users.Load() {
		if o.users.CompareAndSwap(n, n+1) {
			return true
		}
	}
	return false
}

// unuse removes a user. After the last one, it closes the object.
func (o *object) unuse() {
	if o.users.Add(-1) == 0 {
		o.mu.Lock()
		e := o.first.e
		o.unlistReceiverLocked()
		o.mu.Unlock()
		o.close(e)
	}
}

// unuseLater returns a task that calls unuse, in a turn of e. Engine.AwaitShutdowns waits for it.
func (o *object) unuseLater(e *Engine) turns.Task {
	e.shutdowns.begin()
	return turns.Func(func() {
		defer e.shutdowns.end()
		o.unuse()
	})
}

// self returns a reference to the object through the vat of b.
func (b *binding) self() *Ref {
	if !b.tryUse() {
		return Broken(errors.New("the object has been released"))
	}
	defer b.unuse()
	r := b.ref()
	r.e.Store(b.e)
	return r
}

// Deliver implements engine.Host.
func (b *binding) Deliver(c *session.Call) turns.Task {
	if c.Method.Interface == vatnet.Batch_TypeID {
		return b.deliverBatch(c)
	}
	if answer := b.aside(b, c); answer != nil {
		m := b.take(c)
		if m.isWeak = c.Method.Interface == vatnet.Watched_TypeID; m.isWeak {
			c.Object.Release()
		}
		return m.answerBy(answer)
	}
	if !b.admit(b, c) {
		graph.ReleaseAll(c.Caps)
		return nil
	}
	if isLocalOneWay(c) {
		b.listReceiver()
	}
	return b.enqueue(&b.take(c).entry)
}

// Unused implements engine.Host.
func (b *binding) Unused(x *session.Object) turns.Task {
	if x.IsUsed() || b.in != x {
		return nil
	}
	b.in = nil
	return b.unuseLater(b.e)
}

// About implements engine.Known.
func (b *binding) About() (own any, first capnp.Method) {
	switch r := b.runner.(type) {
	case hosted:
		own = r.host()
	case *Server:
		if len(r.Methods) > 0 {
			first = r.Methods[0].Method
		}
	}
	return own, first
}

// describe returns the function that answers c if c asks for the interfaces of the object, or nil.
func (b *binding) describe(c *session.Call) func(*Incoming) error {
	if !b.e.Describes(c) {
		return nil
	}
	return func(m *Incoming) error { return b.e.Describe(idsOf(c), m.Args(), b.Interfaces(), m.AllocResults) }
}

func idsOf(c *session.Call) capnp.Method {
	return capnp.Method{InterfaceID: c.Method.Interface, MethodID: c.Method.Ordinal}
}

// Answer answers c with a function in place of an object. The function runs on its own goroutine.
func Answer(e *Engine, c *session.Call, answer func(*Incoming) error) turns.Task {
	b := binding{object: &object{runner: new(Server)}, e: e}
	return b.take(c).answerBy(answer)
}

func (m *Incoming) answerBy(answer func(*Incoming) error) turns.Task {
	m.stage.swap(running)
	m.wentOn.Store(true) // It never has the turn.
	return turns.Func(func() { m.binding.e.Runners.Go(func() { m.end(answer(m)) }) })
}

// Park holds m, a call of Watched.untilBroken, until its caller gives up, or the object has ended. why then returns the error of the object.
func (m *Incoming) Park(ended <-chan struct{}, why func() error) error {
	m.Begins(nil)
	select {
	case <-ended:
		return why()
	case <-m.Done():
		return m.Err()
	}
}
