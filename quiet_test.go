package vatwork

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/transport"
)

// TestOrdinaryLifeWarnsOfNothing starts, stops, kills and restarts nodes that call each other. Operators can alert on warnings, so the
// logs must have none.
func TestOrdinaryLifeWarnsOfNothing(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var logs []*journal
		begin := func(cfg Config) *Node {
			t.Helper()
			n, log := start(t, cfg)
			logs = append(logs, log)
			return n
		}
		folder := t.TempDir()
		list, key := filepath.Join(folder, "allow"), filepath.Join(folder, "key.pem")
		identity, err := transport.LoadIdentity(key)
		if err != nil {
			t.Fatal(err)
		}
		writeFile(t, list, string(identity.ID())+"\n")
		client := begin(configure(t, "client", allowing(list)))
		service := configure(t, "service", joining(client), allowing(list))
		g := Find[greeting.Greeter](client, "greeter")
		defer g.Release()
		for _, end := range []func(*Node) error{(*Node).Close, (*Node).tearDown, (*Node).Close} {
			host := begin(service)
			if err := host.Publish(t.Context(), "greeter", greeting.Greeter_ServerToClient(greeter{"service"})); err != nil {
				t.Fatal(err)
			}
			if err := Ready(t.Context(), g); err != nil {
				t.Fatal(err)
			}
			answer, release := g.Greet(t.Context(), nil)
			if _, err := answer.Struct(); err != nil {
				t.Errorf("Greet() = %v", err)
			}
			release()
			visitor, err := Dial(t.Context(), ClientConfig{Nodes: []string{addressOf(client)}, Key: key, Logger: slog.New(slog.NewTextHandler(logs[0], nil))})
			if err != nil {
				t.Fatal(err)
			}
			found := Find[greeting.Greeter](visitor, "greeter")
			if err := greet(t.Context(), found, "visitor"); err != nil {
				t.Errorf("Greet() of a visitor = %v", err)
			}
			other := begin(configure(t, "other", joining(host)))
			if err := other.Member().WaitFor(t.Context(), client.Vat().ID()); err != nil {
				t.Fatal(err)
			}
			if err := other.Close(); err != nil {
				t.Error(err)
			}
			service.Gossip = host.Member().GossipAddr()
			if err := end(host); err != nil {
				t.Error(err)
			}
			found.Release()
			if err := visitor.Close(); err != nil {
				t.Error(err)
			}
		}
		if err := client.Close(); err != nil {
			t.Error(err)
		}
		for _, log := range logs {
			for line := range strings.Lines(log.String()) {
				if strings.Contains(line, "level=WARN") || strings.Contains(line, "level=ERROR") {
					t.Errorf("a node logs %s", line)
				}
			}
		}
	})
}
