package main

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/rpc"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/examples/threeparty"
	"github.com/vatwork/vatwork/examples/threeparty/partyapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// greeter implements greeting.Greeter. It returns the given name.
type greeter struct{}

func (greeter) Greet(_ context.Context, call greeting.Greeter_greet) error {
	name, err := call.Args().Name()
	if err != nil {
		return err
	}
	results, err := call.AllocResults()
	if err != nil {
		return err
	}
	return results.SetGreeting(name)
}

func newGreeter() capnp.Client { return capnp.Client(greeting.Greeter_ServerToClient(greeter{})) }

// startPlain starts a vat in plain mode, and closes it at the end of the test.
func startPlain(t testing.TB, name string, cfg vat.Config) *vat.Vat {
	t.Helper()
	network, err := transport.ListenPlain("127.0.0.1:0", name, transport.Config{Name: name})
	if err != nil {
		t.Fatal(err)
	}
	cfg.Network = network
	v, err := vat.New(cfg)
	if err != nil {
		t.Fatal(errors.Join(err, network.Close()))
	}
	t.Cleanup(func() {
		if err := kernel.Of(v).Abort(); err != nil {
			t.Error(err)
		}
	})
	return v
}

// vatworkGreeter returns a greeter of another vat.
func vatworkGreeter(t testing.TB) greeting.Greeter {
	server := startPlain(t, "server", vat.Config{Bootstrap: newGreeter()})
	client := startPlain(t, "client", vat.Config{})
	c := greeting.Greeter(client.Bootstrap(t.Context(), server.ID(), server.Addrs()...))
	t.Cleanup(c.Release)
	return c
}

// goCapnpGreeter returns a greeter at the other end of a go-capnp connection.
func goCapnpGreeter(t testing.TB) greeting.Greeter {
	near, far := tcpPair(t)
	server := rpc.NewConn(rpc.NewStreamTransport(far), &rpc.Options{BootstrapClient: newGreeter()})
	client := rpc.NewConn(rpc.NewStreamTransport(near), nil)
	c := greeting.Greeter(client.Bootstrap(t.Context()))
	t.Cleanup(func() {
		c.Release()
		_ = client.Close()
		<-server.Done()
	})
	return c
}

// tcpPair returns both ends of a connection over loopback. The caller must close them.
func tcpPair(t testing.TB) (near, far net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if near, err = net.Dial("tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if far, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	return near, far
}

// greet makes one call and reads its result.
func greet(ctx context.Context, c greeting.Greeter) error {
	answer, release := c.Greet(ctx, func(p greeting.Greeter_greet_Params) error { return p.SetName("world") })
	defer release()
	results, err := answer.Struct()
	if err != nil {
		return err
	}
	if got, err := results.Greeting(); err != nil || got != "world" {
		return errors.Join(err, errors.New("greeted "+got))
	}
	return nil
}

// A trio is three vats. Carol hosts a capability, and Bob passes it to Alice.
type trio struct {
	alice *vat.Vat
	bob   partyapi.BobAPI   // Alice's reference to Bob
	carol partyapi.CarolAPI // Alice's reference to Carol
}

func newTrio(t testing.TB) trio {
	ctx := t.Context()
	carol := startPlain(t, "carol", vat.Config{Bootstrap: capnp.Client(threeparty.NewCarol(nil))})
	b, bobAPI := threeparty.NewBob(nil)
	bob := startPlain(t, "bob", vat.Config{Bootstrap: capnp.Client(bobAPI)})
	alice := startPlain(t, "alice", vat.Config{})
	if err := b.Start(ctx, bob, carol.ID(), carol.Addrs()...); err != nil {
		t.Fatal(err)
	}
	b.Resolve() // Bob returns Carol's capability itself, not a promise
	tr := trio{
		alice: alice,
		bob:   partyapi.BobAPI(alice.Bootstrap(ctx, bob.ID(), bob.Addrs()...)),
		carol: partyapi.CarolAPI(alice.Bootstrap(ctx, carol.ID(), carol.Addrs()...)),
	}
	t.Cleanup(func() {
		b.Release()
		tr.bob.Release()
		tr.carol.Release()
	})
	if err := errors.Join(tr.bob.Resolve(ctx), tr.carol.Resolve(ctx)); err != nil {
		t.Fatal(err)
	}
	return tr
}

// fresh gets Carol's capability from Bob, and then calls it.
func (tr trio) fresh(ctx context.Context) error {
	foo, release := tr.bob.Foo(ctx, nil)
	defer release()
	results, err := foo.Struct()
	if err != nil {
		return err
	}
	return bar(ctx, results.CapBla())
}

// pipelined calls Carol's capability before Bob has returned it.
func (tr trio) pipelined(ctx context.Context) error {
	foo, release := tr.bob.Foo(ctx, nil)
	defer release()
	return bar(ctx, foo.CapBla())
}

// none gets the capability directly from Carol.
func (tr trio) none(ctx context.Context) error {
	capBla, release := tr.carol.CapBla(ctx, nil)
	defer release()
	results, err := capBla.Struct()
	if err != nil {
		return err
	}
	return bar(ctx, results.CapBla())
}

func bar(ctx context.Context, c partyapi.CapBla) error {
	answer, release := c.Bar(ctx, func(p partyapi.CapBla_bar_Params) error { return p.SetBarArg("x") })
	defer release()
	_, err := answer.Struct()
	return err
}

// together calls f n times in total, on that many goroutines.
func together(n, callers int, f func() error) error {
	todo := make(chan struct{}, n)
	for range n {
		todo <- struct{}{}
	}
	close(todo)
	errs := make([]error, callers)
	var all sync.WaitGroup
	for i := range callers {
		all.Go(func() {
			for range todo {
				if err := f(); err != nil {
					errs[i] = err
					return
				}
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}
