package gocapnp

import (
	"context"
	"errors"
	"slices"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/internal/capnpbugs"
	"github.com/vatwork/vatwork/vat/internal/calls"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// Methods makes methods of capnpc-go's code run for package calls. s is the server of go-capnp that has them, or nil.
func Methods(all []server.Method, s *capnpbugs.Server) []server.Method {
	for i := range all {
		method := all[i].Impl
		all[i].Impl = func(ctx context.Context, _ *server.Call) error { return serve(ctx, s, method) }
	}
	return all
}

var errNoVat = errors.New("the method was called without a vat")

// serve runs a method of capnpc-go's code on this goroutine. The method needs a server.Call, which only a server of go-capnp can make, and that
// server does not report Call.Go: it just begins its next call. So serve queues two calls of its own:
//
//  1. lend hands its server.Call to the method, and keeps the server busy until the method returns.
//  2. noticeGo begins when lend has ended, or earlier if the method calls Go. Then it lets package calls begin the next call, too.
//
// s is the program's server, if it has one. Using its queue keeps the method from running beside calls that have reached s without the vat.
func serve(ctx context.Context, s *capnpbugs.Server, method func(context.Context, *server.Call) error) error {
	in := calls.IncomingOf(ctx)
	if in == nil {
		return errNoVat
	}
	begun, returned := make(chan *server.Call), make(chan struct{})
	defer close(returned)
	lend := func(_ context.Context, c *server.Call) error {
		begun <- c
		<-returned
		return nil
	}
	noticeGo := func(context.Context, *server.Call) error {
		select {
		case <-returned:
		default:
			in.GoOn()
		}
		return nil
	}
	enqueue(s, recvOf(in), []server.Method{{Impl: lend}, {Method: capnp.Method{MethodID: 1}, Impl: noticeGo}})
	c := <-begun
	in.ServedBy(c)
	defer in.ServedBy(nil) // Otherwise in would keep itself in memory.
	return method(ctx, c)
}

// enqueue adds a call of each method to the queue of s, or of a new server if s is nil.
func enqueue(s *capnpbugs.Server, r capnp.Recv, methods []server.Method) {
	if s != nil {
		for i := range methods {
			s.Enqueue(&methods[i], r)
		}
		return
	}
	own := server.New(methods, nil, nil)
	defer own.Shutdown() // It still runs the calls in its queue.
	for i := range methods {
		r.Method = methods[i].Method
		own.Recv(context.Background(), r)
	}
}

// Args returns the parameters of c, with clients for the capabilities in them.
func Args(c engine.Served) capnp.Struct {
	in := c.(*calls.Incoming)
	args, table := in.Params()
	if msg := args.Message(); msg != nil && msg.CapTable().Len() == 0 {
		e, _ := in.Serving()
		_ = calls.AddClients(msg, e, table.Refs) // fails only without a vat
	}
	return args
}

// recvOf returns in for code that go-capnp calls. The call ends when its method returns.
func recvOf(in *calls.Incoming) capnp.Recv {
	return capnp.Recv{Args: Args(in), ReleaseArgs: func() {}, Returner: returner{in}}
}

type returner struct{ *calls.Incoming }

func (r returner) AllocResults(size capnp.ObjectSize) (capnp.Struct, error) {
	e, _ := r.Serving()
	r.SetCaps(e.Clients.Targets)
	return r.Incoming.AllocResults(size)
}

func (returner) PrepareReturn(error) {}
func (returner) Return()             {}
func (returner) ReleaseResults()     {}

// A clientObject is an object that go-capnp knows by a client: a server of capnpc-go's code, a client of another vat, or a capnp.ClientHook of
// the program.
type clientObject struct {
	client  capnp.Client
	own     capnp.WeakClient // the program's own client
	brand   capnp.Brand
	isOfVat bool // client belongs to another vat
}

// objectKey is the key of the object in the metadata of its hook.
type objectKey struct{ v *Adapter }

// objectOf returns the destination for the hook of s, in a turn. The caller must release it. own is the program's client for the hook.
// isOfVat is true for a client of another vat.
func (v *Adapter) objectOf(s capnp.ClientSnapshot, own capnp.Client, isOfVat bool) graph.Destination {
	md := s.Metadata()
	md.Lock()
	defer md.Unlock()
	if x, ok := md.Get(objectKey{v}); ok {
		o := x.(*session.Object)
		if c, isUsed := calls.TagOf(o).(*clientObject); isUsed {
			c.own = own.WeakRef()
			return o.Hold()
		}
	}
	c := &clientObject{client: s.Client(), own: own.WeakRef(), brand: s.Brand(), isOfVat: isOfVat}
	x := c.describe(capnpbugs.ServerOf(s))
	x.Release = func() { v.Runners.Go(c.client.Release) } // It may block.
	o := x.In(v.Engine)
	md.Put(objectKey{v}, o)
	return o
}

// describe tells package calls how to call c. s is the server of c, or nil if c only forwards calls to its client.
func (c *clientObject) describe(s *capnpbugs.Server) *calls.Server {
	value, isServer := server.IsServer(c.brand)
	if s == nil {
		return &calls.Server{Tag: c, Value: value, Find: c.forwarding, IsForeign: true, IsOutside: !isServer}
	}
	return &calls.Server{Tag: c, Value: value, Methods: Methods(slices.Clone(s.Methods), s), Find: func(m capnp.Method) *server.Method {
		if s.HandleUnknownMethod == nil {
			return nil
		}
		if unknown := s.HandleUnknownMethod(m); unknown != nil {
			return &Methods([]server.Method{*unknown}, s)[0]
		}
		return nil
	}}
}

// serverAt returns the server of go-capnp in this program that d leads to, in a turn, or nil.
func serverAt(d graph.Destination) *clientObject {
	if c, ok := calls.TagOf(d).(*clientObject); ok {
		if _, isServer := server.IsServer(c.brand); isServer {
			return c
		}
	}
	return nil
}

// forwarding returns a method that makes a call of m on the client, and returns its results.
func (c *clientObject) forwarding(m capnp.Method) *server.Method {
	return &server.Method{Method: m, Impl: func(ctx context.Context, _ *server.Call) error {
		in := calls.IncomingOf(ctx)
		if _, call := in.Serving(); c.isOfVat {
			ctx = engine.Forwarded{Context: ctx, Caller: call.Caller}
		}
		r, to := recvOf(in), &forwarded{returner: returner{in}, done: make(chan struct{})}
		r.Method, r.Returner = m, to
		c.client.RecvCall(ctx, r)
		in.Go()
		<-to.done
		return to.err
	}}
}

// forwarded is the Returner of a call on another client.
type forwarded struct {
	returner
	err  error
	done chan struct{}
}

func (x *forwarded) PrepareReturn(err error) { x.err = err }
func (x *forwarded) Return()                 { close(x.done) }
