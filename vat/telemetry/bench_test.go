package telemetry_test

import (
	"context"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/telemetry"
)

// BenchmarkCall measures calls without telemetry, and with telemetry in a program without an SDK.
func BenchmarkCall(b *testing.B) {
	t, err := telemetry.New(telemetry.Config{})
	if err != nil {
		b.Fatal(err)
	}
	for _, tt := range []struct {
		name string
		cfg  vat.Config
	}{
		{"none", vat.Config{}},
		{"telemetry", vat.Config{
			ServerInterceptors: []vat.ServerInterceptor{t.Server}, CallHooks: []vat.CallHook{t.Call}, OnHandoff: t.Handoff,
		}},
	} {
		b.Run(tt.name, func(b *testing.B) {
			memory := transport.NewMemory()
			start := func(name string, bootstrap capnp.Client) *vat.Vat {
				cfg := tt.cfg
				cfg.Directory, cfg.Bootstrap = memory, bootstrap
				if cfg.Network, err = memory.Vat(name, transport.Config{}); err != nil {
					b.Fatal(err)
				}
				v, err := vat.New(cfg)
				if err != nil {
					b.Fatal(err)
				}
				b.Cleanup(func() { kernel.Of(v).Abort() })
				return v
			}
			bob := start("bob", capnp.Client(greeting.Greeter_ServerToClient(greeter{})))
			c := greeting.Greeter(start("alice", capnp.Client{}).Bootstrap(b.Context(), bob.ID()))
			defer c.Release()
			b.ReportAllocs()
			for b.Loop() {
				answer, release := c.Greet(b.Context(), nil)
				if _, err := answer.Struct(); err != nil {
					b.Fatal(err)
				}
				release()
			}
		})
	}
}

type greeter struct{}

func (greeter) Greet(context.Context, greeting.Greeter_greet) error { return nil }
