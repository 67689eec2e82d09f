package twoparty

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/rpc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// A drainedListener accepts the connections in its channel, which the test closes.
type drainedListener struct{ fixture.Listener }

func (drainedListener) Close() error { return nil }

type stoppingGreeter struct{ hasStopped *atomic.Bool }

func (stoppingGreeter) Greet(context.Context, string) (string, error) { return "hello", nil }
func (g stoppingGreeter) Shutdown()                                   { g.hasStopped.Store(true) }

// TestConnectionOutlivesListener has a client ask for its object after the listener has closed. The object is released with the connection.
func TestConnectionOutlivesListener(t *testing.T) {
	for _, kind := range []string{"actor", "name"} {
		t.Run(kind, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				ctx, node, hasStopped := t.Context(), sim.Start("front"), new(atomic.Bool)
				x := fixture.Must(vat.Spawn[greeting.Greeter](node.Vat(), greeting.GreeterMethods,
					func() greeting.GreeterServer { return stoppingGreeter{hasStopped} }))
				if kind == "name" {
					fixture.Check(t, vatwork.Publish(ctx, node, "greeter", x))
					x = vatwork.Find[greeting.Greeter](node, "greeter")
				}
				near, far := net.Pipe()
				l := make(fixture.Listener, 1)
				l <- far
				close(l)
				fixture.Check(t, vatwork.ServeTwoParty(node, drainedListener{l}, x))
				x.Release()

				conn := rpc.NewConn(rpc.NewStreamTransport(near), nil)
				greeter := vat.FromClient[greeting.Greeter](sim.Start("caller").Vat(), conn.Bootstrap(ctx))
				if got, err := greeter.Greet(ctx, ""); got != "hello" {
					t.Errorf("Greet() = %q, %v", got, err)
				}
				conn.Close()
				time.Sleep(time.Minute)
				if kind == "actor" && !hasStopped.Load() {
					t.Error("the actor is still running after its last connection has closed")
				}
			})
		})
	}
}
