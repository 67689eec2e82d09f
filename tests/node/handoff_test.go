package node

import (
	"context"
	"testing"

	"github.com/vatwork/vatwork"
	api "github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

// named greets with the name of its host.
type named string

func (n named) Greet(context.Context, string) (string, error) { return string(n), nil }

// TestPassOn passes Carol's greeter from Alice to Bob. A result of Lookup leads Bob directly to Carol, and works without Alice. A live
// reference leads through Alice, and follows the service.
func TestPassOn(t *testing.T) {
	simulate(t, func(t *testing.T) {
		carol, _ := start(t, configure(t, "carol"))
		alice, _ := start(t, configure(t, "alice"))
		bob, _ := start(t, configure(t, "bob"))
		publish := func(n *vatwork.Node, name string, g api.Greeter) {
			t.Helper()
			if err := vatwork.Publish(t.Context(), n, name, g); err != nil {
				t.Fatal(err)
			}
		}
		// get passes g from Alice to Bob.
		get := func(name string, g api.Greeter) api.Greeter {
			t.Helper()
			publish(alice, name, g)
			got, err := vatwork.Lookup[api.Greeter](t.Context(), bob, name)
			if err != nil {
				t.Fatal(err)
			}
			return got
		}
		wantGreeting := func(g api.Greeter, want string) {
			t.Helper()
			if got, err := g.Greet(t.Context(), ""); got != want || err != nil {
				t.Errorf("Greet() = %q, %v, want %q", got, err, want)
			}
		}
		publish(carol, "greeter", api.NewGreeter(named("carol")))
		found, err := vatwork.Lookup[api.Greeter](t.Context(), alice, "greeter")
		if err != nil {
			t.Fatal(err)
		}
		handedOff, live := get("found", found), get("live", vatwork.Find[api.Greeter](alice, "greeter"))
		wantGreeting(handedOff, "carol")
		wantGreeting(live, "carol")
		if at := vat.HostOf(bob.Vat(), handedOff); at != carol.Vat().ID() {
			t.Errorf("calls on the result of Lookup go to %s, want carol", at)
		}

		if err := carol.Withdraw(t.Context(), "greeter"); err != nil {
			t.Fatal(err)
		}
		next, _ := start(t, configure(t, "next"))
		publish(next, "greeter", api.NewGreeter(named("next")))
		if err := carol.Close(); err != nil {
			t.Fatal(err)
		}
		wantGreeting(live, "next")

		if found, err = vatwork.Lookup[api.Greeter](t.Context(), alice, "greeter"); err != nil {
			t.Fatal(err)
		}
		handedOff = get("found", found)
		wantGreeting(handedOff, "next")
		if err := alice.Close(); err != nil {
			t.Fatal(err)
		}
		wantGreeting(handedOff, "next")
		if _, err := live.Greet(t.Context(), ""); err == nil {
			t.Error("Greet() by a live reference of a node that has closed = nil")
		}
	})
}
