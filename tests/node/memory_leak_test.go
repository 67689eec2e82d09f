package node

import (
	"context"
	"log/slog"
	"os"
	"runtime"
	"testing"
	"time"
	"weak"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	oldgreeting "github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/vat"
)

// A forwarder is a Greeter that passes each call on to next.
type forwarder struct{ next greeting.Greeter }

func (f *forwarder) Greet(ctx context.Context, name string) (string, error) {
	return f.next.Greet(ctx, name)
}

// TestClosedNodesAreFreed checks that a closed node is garbage collected even if the program never released its
// references. References have finalizers, so a cycle through one would leak the node.
func TestClosedNodesAreFreed(t *testing.T) {
	// Each case leaves references unreleased, and returns a Greeter whose calls reach the published "greeter".
	uses := map[string]func(*vatwork.Node) (greeting.Greeter, error){
		"Find": func(n *vatwork.Node) (greeting.Greeter, error) {
			return vatwork.Find[greeting.Greeter](n, "greeter"), nil
		},
		"client of capnpc-go": func(n *vatwork.Node) (greeting.Greeter, error) {
			vatwork.Find[oldgreeting.Greeter](n, "greeter")
			return vatwork.Find[greeting.Greeter](n, "greeter"), nil
		},
		"interceptor": func(n *vatwork.Node) (greeting.Greeter, error) {
			pass := func(ctx context.Context, _ vat.ClientCall, next vat.Sender) (*capnp.Answer, capnp.ReleaseFunc) {
				return next(ctx)
			}
			vat.Intercept(n.Vat(), vatwork.Find[oldgreeting.Greeter](n, "greeter"), pass)
			return vat.Intercept(n.Vat(), vatwork.Find[greeting.Greeter](n, "greeter"), pass), nil
		},
		"plain object with a reference": func(n *vatwork.Node) (greeting.Greeter, error) {
			return greeting.NewGreeter(&forwarder{vatwork.Find[greeting.Greeter](n, "greeter")}), nil
		},
		"actor with a reference": func(n *vatwork.Node) (greeting.Greeter, error) {
			next := vatwork.Find[greeting.Greeter](n, "greeter")
			return vat.SpawnActor[greeting.Greeter](n.Vat(), greeting.GreeterMethods,
				func(context.Context, vat.Actor) (greeting.GreeterServer, error) { return &forwarder{next}, nil })
		},
	}
	for name, use := range uses {
		t.Run(name, func(t *testing.T) {
			var vats [2]weak.Pointer[vat.Vat]
			// Use virtual time: pending timers keep a closed node reachable for up to ten minutes.
			sim.Run(t, 1, func(t *testing.T, _ *sim.World) { vats = useAndClose(t, use) })
			for rounds := 0; vats[0].Value() != nil || vats[1].Value() != nil; rounds++ {
				if rounds == 200 {
					t.Fatalf("still in memory: the host %v, the user %v", vats[0].Value() != nil, vats[1].Value() != nil)
				}
				runtime.GC()
				time.Sleep(10 * time.Millisecond) // for finalizers
			}
		})
	}
}

// useAndClose starts two nodes, makes a call through the result of use, and closes them. It returns their vats.
func useAndClose(t *testing.T, use func(*vatwork.Node) (greeting.Greeter, error)) [2]weak.Pointer[vat.Vat] {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	var join []string
	var nodes [2]*vatwork.Node
	for i, name := range []string{"host", "user"} {
		data, err := os.MkdirTemp("", "vw")
		check(err)
		defer os.RemoveAll(data)
		nodes[i], err = vatwork.Start(t.Context(), vatwork.Config{Name: name, Data: data, Join: join, Logger: slog.New(slog.DiscardHandler)})
		check(err)
		defer func() { check(nodes[i].Close()) }()
		join = []string{nodes[i].Member().GossipAddr()}
	}
	host, user := nodes[0], nodes[1]
	check(vatwork.Publish(t.Context(), host, "greeter", greeting.NewGreeter(helloGreeter{})))
	object, err := use(user)
	check(err)
	check(vatwork.Publish(t.Context(), user, "front", object))
	_, err = vatwork.Find[greeting.Greeter](host, "front").Greet(t.Context(), "world")
	check(err)
	return [2]weak.Pointer[vat.Vat]{weak.Make(host.Vat()), weak.Make(user.Vat())}
}
