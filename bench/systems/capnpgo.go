package systems

import (
	"context"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/vat"
)

// This file has the same objects for the clients and servers of go-capnp. It uses them without generated code, which would only give names to
// the same calls.

// The methods of wire.Peer, by their index. Those of Echo come first.
const (
	echoMethod = iota
	pushMethod
	computeMethod
	getMethod
	stockMethod
)

var methods = wire.PeerMethods(nil, nil)

// Parameters and results have a number, a pointer, or both.
var (
	aNumber  = capnp.ObjectSize{DataSize: 8}
	aPointer = capnp.ObjectSize{PointerCount: 1}
)

// client implements Object with a client of go-capnp.
type client struct {
	capnp.Client
	end func() error // as in object
}

func withNumber(method, n int) capnp.Send {
	return capnp.Send{Method: methods[method].Method, ArgsSize: aNumber, PlaceArgs: func(args capnp.Struct) error {
		args.SetUint32(0, uint32(n))
		return nil
	}}
}

func withData(method int, data []byte) capnp.Send {
	return capnp.Send{Method: methods[method].Method, ArgsSize: aPointer, PlaceArgs: func(args capnp.Struct) error { return args.SetData(0, data) }}
}

// call makes a call, and lets use read the first pointer of the results.
func (c client) call(ctx context.Context, call capnp.Send, use func(capnp.Ptr) error) error {
	answer, release := c.SendCall(ctx, call)
	defer release()
	results, err := answer.Struct()
	if err != nil {
		return err
	}
	p, err := results.Ptr(0)
	if err != nil {
		return err
	}
	return use(p)
}

func ignore(capnp.Ptr) error { return nil }

func (c client) Echo(ctx context.Context, data []byte) error {
	return c.call(ctx, withData(echoMethod, data), func(got capnp.Ptr) error { return checkEchoed(got.Data(), data, nil) })
}

func (c client) Stream(ctx context.Context, data []byte, n int) error {
	for range n {
		if err := c.SendStreamCall(ctx, withData(pushMethod, data)); err != nil {
			return err
		}
	}
	return c.WaitStreaming()
}

func (c client) Compute(ctx context.Context, d time.Duration) error {
	return c.call(ctx, withNumber(computeMethod, int(d.Microseconds())), ignore)
}

func (c client) Get(ctx context.Context, source wire.Source) (Object, error) {
	x, err := c.get(ctx, source)
	return client{x, none}, err
}

func (c client) get(ctx context.Context, source wire.Source) (x capnp.Client, err error) {
	err = c.call(ctx, withNumber(getMethod, int(source)), func(got capnp.Ptr) error {
		x = got.Interface().Client().AddRef()
		return nil
	})
	return x, err
}

func (c client) Stock(ctx context.Context, n int) error {
	return c.call(ctx, withNumber(stockMethod, n), ignore)
}

func (c client) Close() error {
	c.Release()
	return c.end()
}

type implementation = func(context.Context, *server.Call) error

// implement returns the first methods of wire.Peer.
func implement(by ...implementation) []server.Method {
	all := make([]server.Method, len(by))
	for i, f := range by {
		all[i] = server.Method{Method: methods[i].Method, Impl: f}
	}
	return all
}

func returnData(call *server.Call, data []byte) error {
	results, err := call.AllocResults(aPointer)
	if err != nil {
		return err
	}
	return results.SetData(0, data)
}

func serveEcho(_ context.Context, call *server.Call) error {
	data, err := call.Args().Ptr(0)
	if err != nil {
		return err
	}
	return returnData(call, data.Data())
}

func servePush(_ context.Context, call *server.Call) error {
	_, err := call.Args().Ptr(0)
	return err
}

func serveCompute(_ context.Context, call *server.Call) error {
	compute(call.Args().Uint32(0))
	return nil
}

// newServer makes an Echo with the server of go-capnp, outside of any vat.
func newServer() (capnp.Client, error) {
	return capnp.NewClient(server.New(implement(serveEcho, servePush, serveCompute), nil, nil)), nil
}

// spawnServer makes an Echo that is an actor of v.
func spawnServer(v *vat.Vat) (capnp.Client, error) {
	methods := func([]server.Method, struct{}) []server.Method { return implement(serveEcho, servePush, serveCompute) }
	return vat.Spawn[capnp.Client](v, methods, func() struct{} { return struct{}{} })
}

// peerServer implements wire.Peer, except for the scenario. It needs no lock, because it runs one method at a time.
type peerServer struct {
	host  client // null if this is the host
	stock []capnp.Client
	link  capnp.Client // see foo
}

// newPeerServer makes a host, or a broker for a host. It takes ownership of host.
func newPeerServer(host client) capnp.Client {
	p := &peerServer{host: host}
	all := append(implement(serveEcho, servePush, serveCompute, p.get, p.addStock), server.Method{Method: fooMethod, Impl: p.foo})
	return capnp.NewClient(server.New(all, nil, p))
}

// Shutdown implements server.Shutdowner.
func (p *peerServer) Shutdown() {
	_ = p.host.Close()
	p.link.Release()
	for _, x := range p.stock {
		x.Release()
	}
}

func (p *peerServer) addStock(ctx context.Context, call *server.Call) error {
	more, err := Repeat(int(call.Args().Uint32(0))-len(p.stock), atOnce, func(int) (capnp.Client, error) { return p.host.get(ctx, wire.SourceNew) })
	p.stock = append(p.stock, more...)
	return err
}

func (p *peerServer) get(_ context.Context, call *server.Call) (err error) {
	var x capnp.Client
	switch wire.Source(call.Args().Uint16(0)) {
	case wire.SourceNew:
		x, err = newServer()
	case wire.SourceStock:
		x, p.stock, err = take(p.stock)
	case wire.SourceHost:
		x = p.host.AddRef()
	default: // go-capnp has no tail calls.
		x = capnp.NewClient(server.New(implement(p.forward), nil, nil))
	}
	if err != nil {
		return err
	}
	results, err := call.AllocResults(capnp.ObjectSize{DataSize: aNumber.DataSize, PointerCount: 1})
	if err != nil {
		return err
	}
	return results.SetPtr(0, x.EncodeAsPtr(results.Segment()))
}

// forward implements echo for an object that calls the host, and copies the results.
func (p *peerServer) forward(ctx context.Context, call *server.Call) error {
	data, err := call.Args().Ptr(0)
	if err != nil {
		return err
	}
	call.Go()
	return p.host.call(ctx, withData(echoMethod, data.Data()), func(got capnp.Ptr) error { return returnData(call, got.Data()) })
}
