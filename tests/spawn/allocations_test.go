//go:build !race

package spawn

import (
	"context"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// Calls that don't use Give pay nothing for it. The race detector would add allocations, because it makes sync.Pool drop values.
func TestAllocationsWithoutGive(t *testing.T) {
	ctx, memory := t.Context(), transport.NewMemory()
	start := func(name string, offer Factory) *vat.Vat {
		v := fixture.Must(vat.New(vat.Config{Network: fixture.Must(memory.Vat(name, transport.Config{})), Directory: memory, Offer: offer}))
		t.Cleanup(func() { kernel.Of(v).Abort() })
		return v
	}
	kept := []Task{TaskFunc(nil)}
	f := factory{
		take: func(context.Context, Task) error { return nil },
		many: func(context.Context, uint32) ([]Task, string, error) { return kept, "", nil },
	}
	host := start("host", NewFactory(f))
	local := fixture.Must(vat.SpawnActor[Factory](host, FactoryMethods, f.construct))
	remote := vat.Bootstrap[Factory](ctx, start("caller", Factory{}), host.ID())
	bound, relay := vat.NewRelayWith[Factory](host, vat.RelayConfig{Context: ctx}) // as for saved references and grants
	relay.Connect(vat.ToClient(host, local))
	private := fixture.Must(vat.SpawnPrivate(host, f.construct))
	for _, tt := range []struct {
		name string
		most float64
		call func() error
	}{
		{"local", 1, func() error { return local.Take(ctx, Task{}) }},
		{"remote", 9, func() error { return remote.Take(ctx, Task{}) }},
		{"through a relay with a context", 11, func() error { return bound.Take(ctx, Task{}) }},
		{"with a reference in its results", 9, func() error {
			tasks, _, err := local.Many(ctx, 1)
			tasks[0].Release()
			return err
		}},
		{"Ask", 2, func() error {
			_, err := vat.Ask(ctx, private, func(FactoryServer, context.Context) (int, error) { return 0, nil })
			return err
		}},
	} {
		if n := testing.AllocsPerRun(1000, func() { fixture.Check(t, tt.call()) }); n > tt.most {
			t.Errorf("%s: %v allocations, want at most %v", tt.name, n, tt.most)
		}
	}
}
