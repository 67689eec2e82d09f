package node

import (
	"context"
	"errors"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

const retired vat.ErrorCode = "retired"

// A moodyGreeter panics or stops when it is told to.
type moodyGreeter struct{}

func (moodyGreeter) Greet(ctx context.Context, command string) (string, error) {
	switch command {
	case "panic":
		panic("oops")
	case "stop":
		vat.ActorOf(ctx).Stop(retired)
	}
	return "", nil
}

// TestRuntimeErrorCodes recognizes the runtime's failures by their codes, on the host and on another node.
func TestRuntimeErrorCodes(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, nodes *nodetest.Simulation) {
		ctx, host := t.Context(), nodes.Start("host")
		spawn := func(p actors.Policy) greeting.Greeter {
			g, err := vat.Spawn[greeting.Greeter](host.Vat(), greeting.GreeterMethods,
				func() greeting.GreeterServer { return moodyGreeter{} }, vat.Supervised(p))
			if err != nil {
				t.Fatal(err)
			}
			return g
		}
		for _, caller := range []*vatwork.Node{host, nodes.Start("other")} {
			if _, err := vatwork.Lookup[greeting.Greeter](ctx, caller, "nobody"); !errors.Is(err, vat.NoSuchName) {
				t.Errorf("%s: Lookup() = %v, want the code NoSuchName", caller.Name(), err)
			}
			for name, c := range map[string]struct {
				greeter     greeting.Greeter
				command     string
				first, next vat.ErrorCode
			}{
				"plain":    {greeting.NewGreeter(moodyGreeter{}), "panic", vat.Panicked, ""},
				"restarts": {spawn(actors.Policy{}), "panic", vat.Panicked, ""},
				"gives-up": {spawn(actors.Policy{On: actors.Stop}), "panic", vat.Panicked, vat.Stopped},
				"stops":    {spawn(actors.Policy{}), "stop", "", retired},
			} {
				name += "-" + caller.Name()
				if err := vatwork.Publish(ctx, host, name, c.greeter); err != nil {
					t.Fatal(err)
				}
				g, err := vatwork.Lookup[greeting.Greeter](ctx, caller, name)
				if err != nil {
					t.Fatal(err)
				}
				if _, err := g.Greet(ctx, c.command); vat.CodeOf(err) != c.first || err != nil && !errors.Is(err, c.first) {
					t.Errorf("%s: the first call = %v, want the code %q", name, err, c.first)
				}
				if _, err := g.Greet(ctx, ""); vat.CodeOf(err) != c.next || errors.Is(err, vat.Stopped) != (c.next != "") {
					t.Errorf("%s: the next call = %v, want the code %q", name, err, c.next)
				}
			}
		}
	})
}
