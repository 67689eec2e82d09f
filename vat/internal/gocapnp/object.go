package gocapnp

import (
	"context"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A clientObject is an object that the vat only knows by a client: a server of capnpc-go's code, a client of another vat, or a
// capnp.ClientHook of the program.
type clientObject struct {
	client  capnp.Client
	own     capnp.WeakClient // the program's own client
	brand   capnp.Brand
	isOfVat bool // client belongs to another vat
}

// objectKey is the key of the object in the metadata of its hook.
type objectKey struct{ adapter *Adapter }

// objectOf returns the destination for the hook of s, in a turn. The caller must release it. own is the program's client for the hook.
func (a *Adapter) objectOf(s capnp.ClientSnapshot, own capnp.Client) graph.Destination {
	isOfVat := hookOf(s) != nil // It locks the metadata, too.
	md := s.Metadata()
	md.Lock()
	defer md.Unlock()
	if x, ok := md.Get(objectKey{a}); ok {
		object := x.(*session.Object)
		if o, isUsed := engine.TagOf(object).(*clientObject); isUsed {
			o.own = own.WeakRef()
			return object.Hold()
		}
	}
	o := &clientObject{client: s.Client(), own: own.WeakRef(), brand: s.Brand(), isOfVat: isOfVat}
	srv := capnpbugs.ServerOf(s)
	runner := o.runner(srv)
	if shutdown := host.ShutdownOf(runner.Value, runner.Methods); srv != nil && shutdown != nil { // go-capnp knows only Shutdown().
		e, name := a.Engine, runner.Name()
		srv.SetShutdown(func() { host.RunShutdown(e.Repeats, name, func() { e.CallShutdown(name, shutdown, 0) }) })
	}
	runner.Release = func() { a.GoShutdown(runner.Name(), machine.Hook(a.Logger, nil, o.client.Release)) } // It may block.
	object := runner.In(a.Engine)
	md.Put(objectKey{a}, object)
	return object
}

// runner tells package engine how to call o: by the methods of its server s or, if s is nil, through its client.
func (o *clientObject) runner(s *capnpbugs.Server) *engine.Server {
	value, isServer := server.IsServer(o.brand)
	if s == nil {
		return &engine.Server{Tag: o, Value: value, Find: o.forwarder, IsForeign: true, IsOutside: !isServer}
	}
	runner := &engine.Server{Tag: o, Value: value, Methods: methodsOn(s, s.Methods())}
	if s.HandleUnknownMethod != nil { // Otherwise the engine keeps watches out of the mailbox.
		runner.Find = func(m capnp.Method) *capability.Method {
			if found := s.HandleUnknownMethod(m); found != nil {
				return &methodsOn(s, []server.Method{*found})[0]
			}
			return nil
		}
	}
	return runner
}

// serverAt returns the server of go-capnp in this program that d leads to, in a turn, or nil.
func serverAt(d graph.Destination) *clientObject {
	if o, ok := engine.TagOf(d).(*clientObject); ok {
		if _, isServer := server.IsServer(o.brand); isServer {
			return o
		}
	}
	return nil
}

// forwarder returns a method that calls m on the client of o, and returns its results.
func (o *clientObject) forwarder(m capnp.Method) *capability.Method {
	return &capability.Method{Method: m, Handler: capability.HandlerFunc(func(ctx context.Context, _ capability.Incoming) error {
		in := engine.IncomingOf(ctx)
		if _, call := in.Serving(); o.isOfVat {
			ctx = callctx.Forwarded{Context: ctx, Caller: call.PassedOn(), Relays: call.Relays}
		}
		outcome := &awaitedReturner{returner: returner{in}, done: make(chan struct{})}
		o.client.RecvCall(ctx, capnp.Recv{Method: m, Args: Args(in), ReleaseArgs: func() {}, Returner: outcome})
		in.Go()
		<-outcome.done
		return outcome.err
	})}
}

// An awaitedReturner also records how and when its call ends.
type awaitedReturner struct {
	returner
	err  error
	done chan struct{}
}

func (r *awaitedReturner) PrepareReturn(err error) { r.err = err }
func (r *awaitedReturner) Return()                 { close(r.done) }
