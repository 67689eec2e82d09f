package vatwork

import (
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/node/membership"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/nodefixture"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/names"
)

func TestCloseFinishesCalls(t *testing.T) {
	host, _ := start(t, configure(t, "host", func(c *Config) { c.Grace = time.Minute }))
	caller, _ := start(t, configure(t, "caller", joining(host)))
	s := nodefixture.NewSlow()
	if err := host.Publish(t.Context(), "slow", greeting.Greeter_ServerToClient(s)); err != nil {
		t.Fatal(err)
	}
	caller.wantState(t, "slow", names.Live) // the host may not have seen the caller when it published
	c, err := Lookup[greeting.Greeter](t.Context(), caller, "slow")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Release()
	answer, release := c.Greet(t.Context(), nil)
	defer release()
	<-s.Entered
	stopped := make(chan error, 1)
	go func() { stopped <- host.Close() }()
	for err := error(nil); err == nil || !strings.Contains(err.Error(), "shutting down"); {
		d := names.Directory(caller.vat.Bootstrap(t.Context(), host.key.ID()))
		err = membership.Identify(t.Context(), d)
		d.Release()
	}
	close(s.GoOn)
	res, err := answer.Struct()
	if err != nil {
		t.Fatal(err)
	}
	if text, err := res.Greeting(); err != nil || text != "done" {
		t.Errorf("the call in flight returned %q, %v, want done", text, err)
	}
	if err := <-stopped; err != nil {
		t.Error(err)
	}
	caller.wantState(t, "slow", names.Gone)
	_, _, err = caller.registry.Lookup(t.Context(), "slow")
	if err == nil || exc.TypeOf(err) != exc.Disconnected || !strings.Contains(err.Error(), "node host has left") {
		t.Errorf("Lookup() after Close = %v, want disconnected, since the node has left", err)
	}
}

// TestOrdinaryLifeWarnsOfNothing starts, stops, kills and restarts nodes that call each other. Operators can alert on warnings, so the
// logs must have none.
func TestOrdinaryLifeWarnsOfNothing(t *testing.T) {
	simulate(t, func(t *testing.T) {
		var logs []*fixture.Log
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
		service.Gossip, service.Data = host.Member().GossipAddr(), fixture.DataDir(t)
		_, port, _ := net.SplitHostPort(strings.TrimPrefix(host.network.Addrs()[0], "tcp!"))
		service.Listen = net.JoinHostPort("127.0.0.1", port)
		if err := host.tearDown(); err != nil {
			t.Error(err)
		}
	}
}
