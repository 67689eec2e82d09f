package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// A row is one kind of operation. run sets up its vats, does n operations, and checks their results.
type row struct {
	name string
	n    int
	run  func(ctx context.Context, w *world, n int) error
}

var rows = []row{
	{"local call", 4000, func(ctx context.Context, w *world, n int) error { return call(ctx, local(w), n) }},
	{"local message", 20_000, func(ctx context.Context, w *world, n int) error { return send(ctx, local(w), n) }},
	{"local message with text", 20_000, sendText},
	{"local call with 1,000 structs", 200, callWithList},
	{"nested call with a deadline", 4000, nestedCall},
	{"ring hop", 6000, ring},
	{"topic delivery", 4000, topic((*vat.Topic[uint32]).Subscribe)},
	{"one-way topic delivery", 20_000, topic((*vat.Topic[uint32]).SubscribeOneWay)},
	{"spawn", 2000, spawnAndStop},
	{"remote call", 1000, func(ctx context.Context, w *world, n int) error { return call(ctx, remote(ctx, w), n) }},
	{"remote message", 20_000, func(ctx context.Context, w *world, n int) error { return send(ctx, remote(ctx, w), n) }},
	{"remote stream item", 10_000, stream},
	{"tail call", 400, tailCall},
	{"handoff", 400, handoff},
}

func local(w *world) wire.Counter { return must(spawn(w.start(nil), new(counter))) }

func remote(ctx context.Context, w *world) wire.Counter {
	return connect[wire.Counter](ctx, w.start(nil), w.start(offerCounter))
}

// expect makes one call, and checks that x has counted to want.
func expect(ctx context.Context, x wire.Counter, want int) error {
	got, err := x.Total(ctx, 1)
	if err == nil && int(got) != want+1 {
		err = fmt.Errorf("the counter returned %d, want %d", got, want+1)
	}
	return err
}

func repeat(n int, f func() error) error {
	for range n {
		if err := f(); err != nil {
			return err
		}
	}
	return nil
}

func call(ctx context.Context, x wire.Counter, n int) error {
	return repeat(n, func() error { return expect(ctx, x, 0) })
}

func send(ctx context.Context, x wire.Counter, n int) error {
	oneWay := vat.OneWay(ctx)
	return errors.Join(expect(ctx, x, 0), repeat(n, func() error { return x.Add(oneWay, 1) }), expect(ctx, x, n))
}

// stream streams small items to an actor in another vat.
func stream(ctx context.Context, w *world, n int) error {
	host := w.start(func(v *vat.Vat) (ref.Object, error) {
		return vat.Spawn[wire.Echo](v, wire.EchoMethods, func() wire.EchoServer { return sink{} })
	})
	x, item := connect[wire.Echo](ctx, w.start(nil), host), make([]byte, 16)
	return errors.Join(repeat(n, func() error { return x.Push(ctx, item) }), x.WaitStreaming(ctx))
}

// A sink discards a stream.
type sink struct{ wire.EchoServer }

func (sink) Push(context.Context, []byte) error { return nil }

// sendText sends messages with 40 bytes of text.
func sendText(ctx context.Context, w *world, n int) error {
	line, oneWay := strings.Repeat("x", 40), vat.OneWay(ctx)
	x := must(vat.Spawn[wire.Log](w.start(nil), wire.LogMethods, func() wire.LogServer { return new(counter) }))
	return errors.Join(repeat(n, func() error { return x.Write(oneWay, line) }), expect(ctx, wire.Counter(x), n*len(line)))
}

// callWithList makes calls with 1,000 structs of two numbers and a short text.
func callWithList(ctx context.Context, w *world, n int) error {
	items := slices.Repeat([]wire.Item{{ID: 1, Price: 1.5, Name: "an item"}}, 1000)
	x := must(vat.Spawn[wire.Basket](w.start(nil), wire.BasketMethods, func() wire.BasketServer { return new(counter) }))
	return errors.Join(repeat(n, func() error { return x.Put(ctx, items) }), expect(ctx, wire.Counter(x), n*len(items)))
}

// nestedCall calls an actor whose method calls another, under one deadline. An operation is both calls.
func nestedCall(ctx context.Context, w *world, n int) error {
	v := w.start(nil)
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	return call(ctx, must(spawn(v, &middleman{counter{next: must(spawn(v, new(counter)))}})), n)
}

// ring sends one message around a ring of 1,000 actors.
func ring(ctx context.Context, w *world, hops int) error {
	v, all, done := w.start(nil), make([]counter, 1000), make(chan struct{})
	for i := range all {
		all[i].next, all[i].done = must(spawn(v, &all[(i+1)%len(all)])), done
	}
	if err := all[0].next.Pass(vat.OneWay(ctx), uint32(hops)); err != nil {
		return err
	}
	<-done
	return nil
}

// topic delivers values to 100 local actors.
func topic(subscribe func(*vat.Topic[uint32], context.Context, func(context.Context, uint32) error) error) func(context.Context, *world, int) error {
	return func(ctx context.Context, w *world, deliveries int) error {
		const subscribers = 100
		v, values, ended := w.start(nil), deliveries/subscribers, make(chan error, subscribers)
		t := vat.Topic[uint32]{Keep: values}
		for range subscribers {
			x := must(spawn(v, new(counter)))
			go func() { ended <- errors.Join(subscribe(&t, ctx, x.Add), expect(ctx, x, values)) }()
		}
		for range values {
			t.Publish(1)
		}
		t.Close(nil)
		return repeat(subscribers, func() error { return <-ended })
	}
}

// spawnAndStop starts an actor, calls it once, and stops it.
func spawnAndStop(ctx context.Context, w *world, n int) error {
	v := w.start(nil)
	return repeat(n, func() error {
		x, err := spawn(v, new(counter))
		if err != nil {
			return err
		}
		defer x.Release()
		return errors.Join(expect(ctx, x, 0), vat.Stop(ctx, v, x, nil))
	})
}

// viaBroker starts a caller, a broker and a host, all connected. offer gets the broker's reference to the host's counter,
// and returns the broker's object. use gets the caller's reference to that object.
func viaBroker[C ref.Kind](ctx context.Context, w *world, offer func(wire.Counter) ref.Object, use func(C) error) error {
	caller, host := w.start(nil), w.start(offerCounter)
	broker := w.start(func(v *vat.Vat) (ref.Object, error) {
		x := connect[wire.Counter](ctx, v, host)
		return offer(x), x.Resolve(ctx)
	})
	direct := connect[wire.Counter](ctx, caller, host) // keeps their session open
	defer direct.Release()
	return errors.Join(direct.Resolve(ctx), use(connect[C](ctx, caller, broker)))
}

// tailCall calls a broker, which forwards the call to the host.
func tailCall(ctx context.Context, w *world, n int) error {
	offer := func(x wire.Counter) ref.Object { return wire.NewCounter(&forwarder{counter{next: x}}) }
	return viaBroker(ctx, w, offer, func(x wire.Counter) error { return call(ctx, x, n) })
}

// handoff gets the host's counter from a broker, calls it once, and releases it.
func handoff(ctx context.Context, w *world, n int) error {
	offer := func(x wire.Counter) ref.Object {
		return wire.CountersFunc(func(context.Context) (wire.Counter, error) { return x, nil })
	}
	return viaBroker(ctx, w, offer, func(broker wire.Counters) error {
		return repeat(n, func() error {
			x := broker.Spawn(ctx)
			defer x.Release()
			return errors.Join(x.Resolve(ctx), expect(ctx, x, 0))
		})
	})
}
