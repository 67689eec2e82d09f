package cluster

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/transport"
)

// TestUnknownMemberlist starts a node with a memberlist whose states it cannot read. The node warns
// once, and takes a member that leaves for failed.
func TestUnknownMemberlist(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, _ *sim.World) {
		plain := func(name string, join ...string) Config {
			cfg := configOf(name)
			cfg.ID, cfg.Sign, cfg.Join = transport.VatID("plain:"+name), nil, join // plain vats say no goodbye
			return cfg
		}
		var log bytes.Buffer
		cfg := plain("alice")
		cfg.Logger = slog.New(textHandler(&log))
		cfg.readStates = func(any) *stateReader { return newStateReader(&struct{ nodeMap map[string]string }{}) }
		alice := start(t, cfg)
		bob := start(t, plain("bob", alice.GossipAddr()))
		alice.sees("join plain:bob")
		if err := bob.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		alice.sees("failed plain:bob")
		alice.close()
		if n := strings.Count(log.String(), "unknown version of memberlist"); n != 1 {
			t.Errorf("%d warnings, want 1:\n%s", n, log.String())
		}
	})
}
