package main

import (
	"context"
	"net"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/rpc"

	"github.com/vatwork/vatwork/examples/hello/greeting"
)

// This file has the code of the peer, which does not use Vatwork.

type peer struct{}

func (peer) Greet(_ context.Context, call greeting.Greeter_greet) error {
	name, err := call.Args().Name()
	if err != nil {
		return err
	}
	results, err := call.AllocResults()
	if err != nil {
		return err
	}
	return results.SetGreeting("Hello, " + name + ", this is the peer.")
}

// peerServes accepts one connection, and serves it until it is closed.
func peerServes(l net.Listener) error {
	raw, err := l.Accept()
	if err != nil {
		return err
	}
	bootstrap := capnp.Client(greeting.Greeter_ServerToClient(peer{}))
	conn := rpc.NewConn(rpc.NewStreamTransport(raw), &rpc.Options{BootstrapClient: bootstrap})
	<-conn.Done()
	return nil
}

// peerCalls connects to a vat, and calls its bootstrap capability.
func peerCalls(ctx context.Context, socket string) (string, error) {
	raw, err := net.Dial("unix", socket)
	if err != nil {
		return "", err
	}
	conn := rpc.NewConn(rpc.NewStreamTransport(raw), nil)
	defer conn.Close()
	remote := greeting.Greeter(conn.Bootstrap(ctx))
	defer remote.Release()
	answer, release := remote.Greet(ctx, func(p greeting.Greeter_greet_Params) error { return p.SetName("peer") })
	defer release()
	results, err := answer.Struct()
	if err != nil {
		return "", err
	}
	return results.Greeting()
}
