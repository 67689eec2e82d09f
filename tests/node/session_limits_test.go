package node

import (
	"context"
	"net"
	"path/filepath"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// TestClientsLeaveRoomForMembers connects more clients of PublishFor than the node has sessions.
func TestClientsLeaveRoomForMembers(t *testing.T) {
	const sessions = 4
	n, _ := start(t, configure(t, "host", func(c *vatwork.Config) { c.Limits.Sessions = sessions }))
	vatwork.PublishFor(n, "device", func(context.Context, transport.VatID) (greeting.Greeter, error) { return greeterSaying("device"), nil })
	if err := vatwork.Publish(t.Context(), n, "greeter", greeterSaying("member")); err != nil {
		t.Fatal(err)
	}
	var clients []*vatwork.Client
	dial := func() bool {
		c, err := vatwork.Dial(t.Context(), vatwork.ClientConfig{Nodes: []string{addressOf(n)}})
		if err == nil {
			t.Cleanup(func() { c.Close() })
			clients = append(clients, c)
		}
		return err == nil
	}
	for range sessions {
		dial()
	}
	if len(clients) != sessions-1 {
		t.Fatalf("%d clients are connected, want %d", len(clients), sessions-1)
	}
	member, _ := start(t, configure(t, "member", joining(n)))
	if got, err := vatwork.Find[greeting.Greeter](member, "greeter").Greet(t.Context(), ""); got != "member" {
		t.Errorf("the member gets %q, %v", got, err)
	}
	clients[0].Close()
	fixture.Until(t, dial)
}

// TestGuestJoins lets a guest join the cluster while it is connected. Its place becomes free, and its references keep working.
func TestGuestJoins(t *testing.T) {
	lobby, game := startLobby(t, func(c *vatwork.Config) { c.Limits.Sessions = 7 }) // one place for guests
	key := filepath.Join(game.Data(), "guest.pem")
	identity := mustGet(transport.LoadIdentity(key))
	id := identity.ID()
	c := mustGet(vatwork.Dial(t.Context(), vatwork.ClientConfig{Key: key, Nodes: []string{addressOf(lobby)}}))
	defer c.Close()
	seat := mustGet(vatwork.Lookup[greeting.Greeter](t.Context(), c, "seat"))
	mustGet(seat.Greet(t.Context(), ""))
	fixture.Until(t, func() bool { return vat.HostOf(c.Vat(), seat) == game.Vat().ID() })
	hasPlace := func() bool {
		p := newPlayer(t, lobby, "")
		defer kernel.Of(p.Vat).Abort()
		return vat.HostOf(p.Vat, p.seat) == game.Vat().ID()
	}
	if hasPlace() {
		t.Fatal("a second guest has a place")
	}

	// Only the gossip of the new member runs, so that no second connection replaces the guest's.
	unused := mustGet(net.Listen("tcp", "127.0.0.1:0"))
	defer unused.Close()
	member := mustGet(cluster.Start(t.Context(), cluster.Config{
		ID: id, Name: "late", Sign: identity.Sign, Seq: 1, Addresses: []string{"tcp!" + unused.Addr().String()}, Bind: "127.0.0.1:0",
		Join: []string{game.Member().GossipAddr()}, Keys: mustGet(cluster.UserKeys()), Logger: game.Logger(),
	}))
	defer member.Close()
	fixture.Until(t, hasPlace)
	mustGet(seat.Greet(t.Context(), ""))
}
