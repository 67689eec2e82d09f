package node

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// A node refuses a client that comes on its own, but admits it once a member introduces it. So the refusal must not make the
// client's handoffs avoid that node.
func TestHandoffAfterRefusalWithoutIntroduction(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, worker, front := t.Context(), sim.Start("worker"), sim.Start("front")
		greeter := greeting.GreeterFunc(func(_ context.Context, name string) (string, error) { return "hello, " + name, nil })
		if err := vatwork.Publish(ctx, worker, "greeter", greeter); err != nil {
			t.Fatal(err)
		}
		vatwork.PublishFor(front, "mine", func(ctx context.Context, _ transport.VatID) (greeting.Greeter, error) {
			return vatwork.Lookup[greeting.Greeter](ctx, front, "greeter")
		})
		if err := vatwork.Ready(ctx, vatwork.Find[greeting.Greeter](front, "greeter")); err != nil {
			t.Fatal(err)
		}
		cfg := vatwork.ClientConfig{Key: filepath.Join(t.TempDir(), "key.pem")}
		for _, node := range []*vatwork.Node{worker, front} { // The client tries the worker first.
			cfg.Nodes = append(cfg.Nodes, fmt.Sprintf("%s@%s", node.Vat().ID(), node.Vat().Addrs()[0]))
		}
		client, err := vatwork.Dial(ctx, cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()

		mine, err := vatwork.Lookup[greeting.Greeter](ctx, client, "mine")
		if err == nil {
			err = mine.Resolve(ctx)
		}
		if host := front.Member().NameOf(vat.HostOf(client.Vat(), mine)); err != nil || host != "worker" {
			t.Errorf("the client's calls go to %q, %v, want the worker", host, err)
		}
	})
}
