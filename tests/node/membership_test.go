package node

import (
	"strings"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/cluster"
)

// TestRefusedNode joins two clusters that both have a bob. The members keep the bob of their own cluster, so the other bob is
// not ready, and says why.
func TestRefusedNode(t *testing.T) {
	alice, _ := start(t, configure(t, "alice"))
	bob, _ := start(t, configure(t, "bob", joining(alice), func(c *vatwork.Config) { c.Health = "127.0.0.1:0" }))
	stranger, _ := start(t, configure(t, "stranger", beOpen)) // It has no gossip key, so joining it fails.
	other, _ := start(t, configure(t, "bob", joining(stranger), func(c *vatwork.Config) { c.Health = "127.0.0.1:0" }))
	if status, text := get(t, other, "/readyz"); status != 200 {
		t.Errorf("GET /readyz of a node that is alone = %d %q, want 200", status, text)
	}
	start(t, configure(t, "carol", joining(alice), func(c *vatwork.Config) { c.Join = append(c.Join, other.Member().GossipAddr()) }))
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
	if status, text := get(t, bob, "/readyz"); status != 200 {
		t.Errorf("the bob whom the members know: GET /readyz = %d %q, want 200", status, text)
	}
}
