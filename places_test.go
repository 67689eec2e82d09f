package vatwork

import (
	"context"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/transport"
)

// TestClientsLeaveRoomForMembers connects more clients of PublishFor than the node has sessions.
func TestClientsLeaveRoomForMembers(t *testing.T) {
	const sessions = 4
	n, _ := start(t, configure(t, "host", func(c *Config) { c.Limits.Sessions = sessions }))
	PublishFor(n, "device", func(context.Context, transport.VatID) (greeting.Greeter, error) { return greeterSaying("device"), nil })
	if err := Publish(t.Context(), n, "greeter", greeterSaying("member")); err != nil {
		t.Fatal(err)
	}
	var clients []*Client
	dial := func() bool {
		c, err := Dial(t.Context(), ClientConfig{Nodes: []string{addressOf(n)}})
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
	if got, err := Find[greeting.Greeter](member, "greeter").Greet(t.Context(), ""); got != "member" {
		t.Errorf("the member gets %q, %v", got, err)
	}
	clients[0].Close()
	until(t, dial)
}

// TestGuestJoins lets a guest join the cluster while it is connected. Its place becomes free, and its references keep working.
func TestGuestJoins(t *testing.T) {
	lobby, game := startLobby(t, func(c *Config) { c.Limits.Sessions = 7 }) // one place for guests
	key := filepath.Join(game.Data(), "guest.pem")
	identity := mustGet(transport.LoadIdentity(key))
	id := identity.ID()
	c := mustGet(Dial(t.Context(), ClientConfig{Key: key, Nodes: []string{addressOf(lobby)}}))
	defer c.Close()
	seat := mustGet(Lookup[greeting.Greeter](t.Context(), c, "seat"))
	mustGet(seat.Greet(t.Context(), ""))
	until(t, func() bool { return game.door.IsIntroduced(id) })

	// Only the gossip of the new member runs, so that no second connection replaces the guest's.
	unused := mustGet(net.Listen("tcp", "127.0.0.1:0"))
	defer unused.Close()
	member := mustGet(cluster.Start(t.Context(), cluster.Config{
		ID: id, Name: "late", Sign: identity.Sign, Seq: 1, Addresses: []string{"tcp!" + unused.Addr().String()}, Bind: "127.0.0.1:0",
		Join: []string{game.Member().GossipAddr()}, Keys: mustGet(cluster.UserKeys()), Logger: game.Logger(),
	}))
	defer member.Close()
	until(t, func() bool { return !game.door.IsIntroduced(id) })
	mustGet(seat.Greet(t.Context(), ""))
	if p := newPlayer(t, lobby, ""); !game.door.IsIntroduced(p.ID()) {
		t.Error("the next guest has no place")
	}
}

// TestReloadLogsKeys reloads a gossip key file before and after its update has arrived. The log tells the two apart.
func TestReloadLogsKeys(t *testing.T) {
	file, first, second := filepath.Join(t.TempDir(), "key"), strings.Repeat("A", 43)+"=\n", strings.Repeat("B", 42)+"A=\n"
	writeFile(t, file, first)
	n, log := start(t, configure(t, "n", func(c *Config) { c.GossipKey = file }))
	for _, step := range []struct{ keys, want string }{{first, "fingerprints=[66687aad]"}, {first + second, `fingerprints="[66687aad `}} {
		writeFile(t, file, step.keys)
		if err := n.Reload(); err != nil || !strings.Contains(log.String(), step.want) {
			t.Errorf("Reload() = %v, want %s in the log:\n%s", err, step.want, log)
		}
	}
}
