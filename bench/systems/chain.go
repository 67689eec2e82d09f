package systems

import (
	"context"
	"fmt"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/vat"
)

// This file has the chain foo, bar and creek: first with the code of vatgen, and then for go-capnp.

const barText, creekText = "first", "water"

func checkCreek(got string, err error) error {
	if err == nil && got != creekText {
		err = fmt.Errorf("creek returned %q", got)
	}
	return err
}

func (o object) Chain(ctx context.Context, waits bool) error {
	first := o.to.Foo(ctx)
	defer first.Release()
	if waits {
		if err := first.Resolve(ctx); err != nil {
			return err
		}
	}
	second := first.Bar(ctx, barText)
	defer second.Release()
	if waits {
		if err := second.Resolve(ctx); err != nil {
			return err
		}
	}
	return checkCreek(second.Creek(ctx, creekText))
}

// Foo returns a supervised actor of the host.
func (p *peer) Foo(ctx context.Context) (_ wire.Link, err error) {
	switch {
	case p.link.IsValid():
	case p.host.IsValid():
		p.link = p.host.Foo(ctx)
		err = p.link.Resolve(ctx)
	default:
		p.link, err = vat.Spawn[wire.Link](p.vat, wire.LinkMethods, func() wire.LinkServer { return chainLink{} })
	}
	return p.link, err
}

type chainLink struct{}

func (chainLink) Bar(ctx context.Context, _ string) (wire.Link, error) {
	return vat.Give(ctx, wire.NewLink(chainLink{})), nil
}

func (chainLink) Creek(_ context.Context, text string) (string, error) { return text, nil }

var (
	fooMethod   = methods[len(methods)-1].Method
	barMethod   = wire.LinkMethods(nil, nil)[0].Method
	creekMethod = wire.LinkMethods(nil, nil)[1].Method
)

func withText(method capnp.Method, text string) capnp.Send {
	return capnp.Send{Method: method, ArgsSize: aPointer, PlaceArgs: func(args capnp.Struct) error { return args.SetText(0, text) }}
}

func (c client) Chain(ctx context.Context, waits bool) error {
	to := c.Client
	for _, call := range []capnp.Send{{Method: fooMethod}, withText(barMethod, barText)} {
		answer, release := to.SendCall(ctx, call)
		defer release()
		if waits {
			if _, err := answer.Struct(); err != nil {
				return err
			}
		}
		to = answer.Field(0, nil).Client()
	}
	return client{Client: to}.call(ctx, withText(creekMethod, creekText), func(got capnp.Ptr) error { return checkCreek(got.Text(), nil) })
}

func (p *peerServer) foo(ctx context.Context, call *server.Call) error {
	switch {
	case p.link.IsValid():
	case p.host.IsValid():
		err := p.host.call(ctx, capnp.Send{Method: fooMethod}, func(got capnp.Ptr) error {
			p.link = got.Interface().Client().AddRef()
			return nil
		})
		if err != nil {
			return err
		}
	default:
		p.link = newLinkServer()
	}
	return returnClient(call, p.link.AddRef())
}

func newLinkServer() capnp.Client {
	return capnp.NewClient(server.New([]server.Method{{Method: barMethod, Impl: serveBar}, {Method: creekMethod, Impl: serveEcho}}, nil, nil))
}

func serveBar(_ context.Context, call *server.Call) error { return returnClient(call, newLinkServer()) }

// returnClient takes ownership of x.
func returnClient(call *server.Call, x capnp.Client) error {
	results, err := call.AllocResults(aPointer)
	if err != nil {
		x.Release()
		return err
	}
	return results.SetPtr(0, x.EncodeAsPtr(results.Segment()))
}
