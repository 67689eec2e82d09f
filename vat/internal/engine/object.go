package engine

import (
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// An object runs its methods one at a time. Each vat with a reference to the object has a binding.
type object struct {
	runner
	queue queue

	mu    sync.Mutex // guards what follows, and the lists of bindings
	users int32      // references of the program, and bindings in use
	first binding    // most objects are in one vat
	more  []*binding
}

// A runner runs the methods of an object: a *Server, or an actor.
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
	// Close is called when nothing refers to the object any more.
	Close()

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
	o.mu.Lock()
	o.users++
	o.mu.Unlock()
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
	o.users++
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

// unuse removes a user. After the last one, it closes the object.
func (o *object) unuse() {
	o.mu.Lock()
	o.users--
	isLast := o.users == 0
	o.mu.Unlock()
	if isLast {
		o.Close()
	}
}

// Deliver implements engine.Host.
func (b *binding) Deliver(c *session.Call) turns.Task {
	if answer := b.aside(b, c); answer != nil {
		return b.take(c).answerBy(answer)
	}
	if !b.admit(b, c) {
		graph.ReleaseAll(c.Caps)
		return nil
	}
	return b.queue.add(&b.take(c).entry)
}

// Unused implements engine.Host.
func (b *binding) Unused(x *session.Object) turns.Task {
	if x.IsUsed() || b.in != x {
		return nil
	}
	b.in = nil
	return turns.Func(b.unuse)
}

// About implements engine.Known.
func (b *binding) About() (own any, first capnp.Method) {
	switch r := b.runner.(type) {
	case actor:
		own = r.Host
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
