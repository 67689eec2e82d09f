package vatwork

import (
	"net"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/examples/hello/greeting"
)

// TestRefusedNode joins two clusters that both have a bob. The members keep the bob of their own cluster, so the other bob is
// not ready, and says why.
func TestRefusedNode(t *testing.T) {
	alice, _ := start(t, configure(t, "alice"))
	bob, _ := start(t, configure(t, "bob", joining(alice)))
	stranger, _ := start(t, configure(t, "stranger", beOpen)) // It has no gossip key, so joining it fails.
	other, _ := start(t, configure(t, "bob", joining(stranger), func(c *Config) { c.Health = "127.0.0.1:0" }))
	if status, text := get(t, other, "/readyz"); status != 200 {
		t.Errorf("GET /readyz of a node that is alone = %d %q, want 200", status, text)
	}
	start(t, configure(t, "carol", joining(alice), func(c *Config) { c.Join = append(c.Join, other.Member().GossipAddr()) }))
	if err := other.Member().WaitFor(t.Context(), alice.Vat().ID()); err != nil {
		t.Fatal(err)
	}
	status, text := 200, ""
	for status == 200 {
		status, text = get(t, other, "/readyz")
	}
	if status != 503 || !strings.Contains(text, bob.Vat().ID().Short()) || !strings.Contains(text, "another name") {
		t.Errorf("GET /readyz = %d %q, want 503, the vat that has the name, and what to do", status, text)
	}
	for _, m := range other.Member().Members() {
		if m.ID == other.Vat().ID() && m.State != cluster.Refused {
			t.Errorf("the node lists itself as %s, want %s", m.State, cluster.Refused)
		}
	}
	if err := bob.checks.Ready(); err != nil {
		t.Errorf("the bob whom the members know: Ready() = %v, want nil", err)
	}
}

// TestLostVolume kills a service, and restarts it at the same addresses without its folder, so with a new key. Its clients
// can still call it.
func TestLostVolume(t *testing.T) {
	client, _ := start(t, configure(t, "client"))
	g := Find[greeting.Greeter](client, "greeter")
	defer g.Release()
	service := configure(t, "service", joining(client))
	for range 2 {
		host, _ := start(t, service)
		if err := host.Publish(t.Context(), "greeter", greeting.Greeter_ServerToClient(greeter{"service"})); err != nil {
			t.Fatal(err)
		}
		if err := client.Member().WaitFor(t.Context(), host.Vat().ID()); err != nil {
			t.Fatal(err)
		}
		answer, release := g.Greet(t.Context(), nil) // It waits for the host.
		if _, err := answer.Struct(); err != nil {
			t.Errorf("Greet() = %v", err)
		}
		release()
		service.Gossip, service.Data = host.Member().GossipAddr(), folderFor(t)
		_, port, _ := net.SplitHostPort(strings.TrimPrefix(host.network.Addrs()[0], "tcp!"))
		service.Listen = net.JoinHostPort("127.0.0.1", port)
		if err := host.tearDown(); err != nil {
			t.Error(err)
		}
	}
}
