package gocapnp

import (
	"context"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/capnpbugs"
	"github.com/vatwork/vatwork/vat/internal/calls"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A client is the hook of a capnp.Client that leads into the core of the vat.
type client struct {
	v  *Adapter
	to *calls.Ref

	server capnp.ClientSnapshot // to which the program's own client led before: see replace

	stream atomic.Pointer[engine.Stream] // of streaming calls; nil before the first one
}

// An ownServer is a client for a server of go-capnp in this program. The program finds its Go value by the brand.
type ownServer struct {
	*client
	brand capnp.Brand
}

// Send implements capnp.ClientHook. The program can call its object even after the vat has closed.
func (x ownServer) Send(ctx context.Context, s capnp.Send) (*capnp.Answer, capnp.ReleaseFunc) {
	if x.server.IsValid() && x.v.Closed().Err() != nil {
		return x.server.Send(ctx, s)
	}
	return x.client.Send(ctx, s)
}

func (x ownServer) Brand() capnp.Brand { return x.brand }

// Client returns a client for d, in a turn. It takes ownership of d. Calls on it go through the loop, even
// to an object of this vat. Otherwise they could overtake earlier calls in the queue of the loop.
func (v *Adapter) Client(d graph.Destination) capnp.Client {
	end := graph.End(d).Hold()
	d.Release()
	if c, ok := clientOf(end); ok {
		end.Release()
		return c
	}
	if unresolved(end) != nil {
		c, p := v.newPromised()
		p.begin(end)
		return c
	}
	return v.newClient(end)
}

// newClient returns the first client for d. It takes ownership of d.
func (v *Adapter) newClient(d graph.Destination) capnp.Client {
	h := &client{v: v, to: calls.NewRef(v.Engine, d)}
	own := serverAt(d)
	if own == nil {
		c := capnp.NewClient(h)
		attach(d, c.WeakRef())
		return c
	}
	c := capnp.NewClient(ownServer{h, own.brand})
	s := c.Snapshot()
	defer s.Release()
	s.Metadata().Put(clientKey{}, h)
	c = h.replace(own.own, c, s)
	attach(d, c.WeakRef())
	return c
}

// replace makes the program's own client for a server lead to c, whose hook is s, and returns it in place of c. So Client.IsSame is true for an
// object that comes back. Calls on the server itself would be fast, too, but meet bugs of go-capnp by which a peer can end the process.
func (c *client) replace(weak capnp.WeakClient, to capnp.Client, s capnp.ClientSnapshot) capnp.Client {
	own, isUsed := weak.AddRef()
	if isUsed && EngineOf(own) == nil { // It may lead through another vat already.
		c.server = capnpbugs.RedirectClient(own, s)
	}
	if !c.server.IsValid() {
		c.v.After(turns.Func(own.Release))
		return to
	}
	c.v.After(turns.Func(to.Release))
	return own
}

type attachable interface{ Attached() *any }

// attach makes clientOf return c for d, until c is released.
func attach(d graph.Destination, c capnp.WeakClient) {
	if x, ok := d.(attachable); ok {
		*x.Attached() = c
	}
}

// clientOf returns the client that is attached to d, unless the client was released. Client.IsSame is
// true for all clients that it returns for d.
func clientOf(d graph.Destination) (c capnp.Client, ok bool) {
	if x, is := d.(attachable); is {
		if attached, is := (*x.Attached()).(capnp.WeakClient); is {
			return attached.AddRef()
		}
	}
	return capnp.Client{}, false
}

func (c *client) Send(ctx context.Context, s capnp.Send) (*capnp.Answer, capnp.ReleaseFunc) {
	return c.v.send(ctx, s, target{client: c})
}

func (c *client) Recv(ctx context.Context, r capnp.Recv) capnp.PipelineCaller {
	return c.v.receive(ctx, r, target{client: c})
}

func (c *client) Brand() capnp.Brand { return capnp.Brand{Value: c} }

// clientKey is the key of the client in the metadata of an ownServer.
type clientKey struct{}

// hookOf returns the hook of s, or nil if no vat has made it.
func hookOf(s capnp.ClientSnapshot) *client {
	if !s.IsValid() {
		return nil
	}
	switch b := s.Brand().Value.(type) {
	case *client:
		return b
	case *promised:
		return &b.client
	}
	md := s.Metadata()
	md.Lock()
	defer md.Unlock()
	x, _ := md.Get(clientKey{})
	c, _ := x.(*client)
	return c
}

// Shutdown implements capnp.ClientHook. go-capnp holds locks here.
func (c *client) Shutdown() {
	c.to.Release()
	c.server.Release()
}

func (c *client) String() string { return "vatwork.client" }

// A target is where a local call goes: to a client, or to a capability in the results of a call.
type target struct {
	client *client
	call   *call
	path   rpc.Path
}

// destination returns the destination of t, in a turn. The caller must release it.
func (t target) destination() graph.Destination {
	if t.client != nil {
		return t.client.to.DestinationFor(t.client.v.Engine)
	}
	return t.call.At(t.path)
}

// root returns the client of t. If t is in the results of a call, it is the client on which the first call was made.
func (t target) root() *client {
	for t.client == nil {
		t = t.call.to
	}
	return t.client
}

func pathOf(transform []capnp.PipelineOp) rpc.Path {
	if len(transform) == 1 {
		return rpc.PathOf(transform[0].Field)
	}
	fields := make([]uint16, len(transform))
	for i, op := range transform {
		fields[i] = op.Field
	}
	return rpc.PathOf(fields...)
}
