package main

import (
	"context"
	"testing"

	"capnproto.org/go/capnp/v3"

	api "github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

type readableGreeter struct{}

func (readableGreeter) Greet(_ context.Context, name string) (string, error) { return name, nil }

// BenchmarkGenerated compares the code of vatgen (new) with that of capnpc-go (old). It makes calls between two vats over TCP, on plain
// objects and on actors of vat.Spawn. Only the ratios are meaningful, not the times.
func BenchmarkGenerated(b *testing.B) {
	start := func(name string, cfg vat.Config) *vat.Vat { return startPlain(b, name, cfg) }
	ctx := context.Background()
	client := start("client", vat.Config{})
	callNew := func(cfg vat.Config) func() error {
		v := start("new", cfg)
		greeter := vat.Bootstrap[api.Greeter](ctx, client, v.ID(), v.Addrs()...)
		return func() error {
			_, err := greeter.Greet(ctx, "Alice")
			return err
		}
	}
	callOld := func(cfg vat.Config) func() error {
		v := start("old", cfg)
		greeter := greeting.Greeter(client.Bootstrap(ctx, v.ID(), v.Addrs()...))
		b.Cleanup(greeter.Release)
		return func() error {
			answer, release := greeter.Greet(ctx, func(p greeting.Greeter_greet_Params) error { return p.SetName("Alice") })
			defer release()
			results, err := answer.Struct()
			if err == nil {
				_, err = results.Greeting()
			}
			return err
		}
	}
	calls := map[string]func() error{
		"old": callOld(vat.Config{Bootstrap: newGreeter()}),
		"new": callNew(vat.Config{Offer: api.NewGreeter(readableGreeter{})}),
		"old-actor": callOld(vat.Config{Serve: func(v *vat.Vat) (capnp.Client, error) {
			return vat.Spawn[capnp.Client](v, greeting.Greeter_Methods, func() greeting.Greeter_Server { return greeter{} })
		}}),
		"new-actor": callNew(vat.Config{OfferBy: func(v *vat.Vat) (ref.Object, error) {
			return vat.Spawn[api.Greeter](v, api.GreeterMethods, func() api.GreeterServer { return readableGreeter{} })
		}}),
	}
	for _, kind := range []string{"old", "new", "old-actor", "new-actor"} {
		call := calls[kind]
		b.Run("serial/"+kind, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if err := call(); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run("64callers/"+kind, func(b *testing.B) {
			b.ReportAllocs()
			b.SetParallelism(32) // on two cores
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					if err := call(); err != nil {
						b.Fatal(err)
					}
				}
			})
		})
	}
}
