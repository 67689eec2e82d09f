package ref

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/vat/internal/engine"
)

// New returns a reference to a new object, which runs its calls one at a time. x implements the methods. Its Shutdown()
// method, if any, is called when nothing refers to the object any more.
func New(methods []Method, x any) Ref { return newRef(engine.NewObject(methods, x)) }

// A Method is a method of an object. Generated code makes methods for New, vat.Spawn and saved.KindOf.
type Method = server.Method

// Handle returns a method that calls run.
func Handle(m *capnp.Method, run func(context.Context, *Incoming) error) Method {
	return Method{Method: *m, Impl: handler(run).serve}
}

// A handler is the function of a method that Handle has made.
type handler func(context.Context, *Incoming) error

// serve is the Impl of all such methods. A vat calls it with a nil *server.Call, and a server of go-capnp with one of its own.
func (run handler) serve(ctx context.Context, c *server.Call) error {
	if message := engine.MessageOf(ctx); message != nil && c == nil {
		return run(ctx, (*Incoming)(message.Params()))
	}
	if in := engine.IncomingOf(ctx); in != nil && in.IsServedBy(c) {
		return run(ctx, (*Incoming)(in))
	}
	if c == nil {
		return errors.New("the method was called without a vat")
	}
	return engine.RunAlone(ctx, c, func(ctx context.Context, in *engine.Incoming) error { return run(ctx, (*Incoming)(in)) })
}

// IsOwn reports whether Handle made all methods. Others need a *server.Call, which makes their calls slower.
//
// Such a method is marked by its Impl, because Method is a go-capnp struct with no spare field, and capnpc-go code
// gives its methods the same ids and names. A program that wraps Impl removes the mark, as it should: its function may
// use the *server.Call.
//
// Deprecated: It is exported only for Vatwork's own packages.
func IsOwn(methods []Method) bool {
	serve := reflect.ValueOf(handler(nil).serve).Pointer()
	return !slices.ContainsFunc(methods, func(m Method) bool { return reflect.ValueOf(m.Impl).Pointer() != serve })
}

// An Incoming is a call that an object runs.
type Incoming engine.Incoming

func (m *Incoming) inner() *engine.Incoming { return (*engine.Incoming)(m) }

// IncomingOf returns the call whose method got ctx, or nil if no vat has called the method.
func IncomingOf(ctx context.Context) *Incoming { return (*Incoming)(engine.IncomingOf(ctx)) }

// Params returns the parameters. They are valid until the method returns.
func (m *Incoming) Params() Reader { return newReader(m.inner().Params()) }

// Results returns the writer for the results. size is that of the result struct. bytes estimates how much text and data
// it will hold.
func (m *Incoming) Results(size capnp.ObjectSize, bytes int) Writer {
	return newWriter(m.inner().Results(size, bytes))
}

// ResultRefs says which pointers in the results are references, for vat.ReturnEarly.
func (m *Incoming) ResultRefs(pointers ...uint16) { m.inner().ResultRefs(pointers...) }

// Go lets the next call on the object begin.
func (m *Incoming) Go() { m.inner().Go() }

// Value makes m a context.Context, like that of its method.
func (m *Incoming) Value(key any) any { return m.inner().Value(key) }
