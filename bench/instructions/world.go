package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// A world has the vats of one row. They connect over loopback TCP.
type world struct{ vats []*vat.Vat }

// start starts a vat. offer returns its bootstrap object, and may be nil.
func (w *world) start(offer func(*vat.Vat) (ref.Object, error)) *vat.Vat {
	network := must(transport.ListenPlain("127.0.0.1:0", fmt.Sprint("vat", len(w.vats)), transport.Config{Logger: slog.New(slog.DiscardHandler)}))
	v := must(vat.New(vat.Config{Network: network, OfferBy: offer}))
	w.vats = append(w.vats, v)
	return v
}

func (w *world) close() (err error) {
	for _, v := range w.vats {
		err = errors.Join(err, kernel.Of(v).Abort())
	}
	return err
}

func connect[C ref.Kind](ctx context.Context, from, to *vat.Vat) C {
	return vat.Bootstrap[C](ctx, from, to.ID(), to.Addrs()...)
}

// must is for a row's setup, which can fail only if the machine lacks resources.
func must[T any](x T, err error) T {
	if err != nil {
		panic(err)
	}
	return x
}

// A counter adds up numbers. In a ring, it passes a message on to next, and closes done after the last hop.
type counter struct {
	total uint32
	next  wire.Counter
	done  chan struct{}
}

func spawn(v *vat.Vat, c wire.CounterServer) (wire.Counter, error) {
	return vat.Spawn[wire.Counter](v, wire.CounterMethods, func() wire.CounterServer { return c })
}

func offerCounter(v *vat.Vat) (ref.Object, error) { return spawn(v, new(counter)) }

func (c *counter) Add(_ context.Context, n uint32) error {
	c.total += n
	return nil
}

func (c *counter) Total(_ context.Context, plus uint32) (uint32, error) { return c.total + plus, nil }

func (c *counter) Pass(ctx context.Context, hops uint32) error {
	if hops > 1 {
		return c.next.Pass(vat.OneWay(ctx), hops-1)
	}
	close(c.done)
	return nil
}

func (c *counter) Write(_ context.Context, line string) error {
	c.total += uint32(len(line))
	return nil
}

func (c *counter) Put(_ context.Context, items []wire.Item) error {
	c.total += uint32(len(items))
	return nil
}

// A middleman answers Total with an ordinary call to next.
type middleman struct{ counter }

func (m *middleman) Total(ctx context.Context, plus uint32) (uint32, error) {
	return m.next.Total(ctx, plus)
}

// A forwarder answers Total with a tail call to next.
type forwarder struct{ counter }

func (f *forwarder) Total(ctx context.Context, plus uint32) (uint32, error) {
	return f.next.Total(vat.Tail(ctx), plus)
}
