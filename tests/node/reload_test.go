package node

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/internal/node/membership"
	"github.com/vatwork/vatwork/internal/testutil/nodefixture"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

// TestReloadLogsKeys reloads a gossip key file before and after its update has arrived. The log tells the two apart.
func TestReloadLogsKeys(t *testing.T) {
	file, first, second := filepath.Join(t.TempDir(), "key"), strings.Repeat("A", 43)+"=\n", strings.Repeat("B", 42)+"A=\n"
	writeFile(t, file, first)
	n, log := start(t, configure(t, "n", func(c *vatwork.Config) { c.GossipKey = file }))
	for _, step := range []struct{ keys, want string }{{first, "fingerprints=[66687aad]"}, {first + second, `fingerprints="[66687aad `}} {
		writeFile(t, file, step.keys)
		if err := n.Reload(); err != nil || !strings.Contains(log.String(), step.want) {
			t.Errorf("Reload() = %v, want %s in the log:\n%s", err, step.want, log)
		}
	}
}

// wantSessionEnd waits until d breaks, and expects a reason.
func wantSessionEnd(t *testing.T, v *vat.Vat, d names.Directory, reason string) {
	t.Helper()
	if err := <-vat.Watch(t.Context(), v, d); err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("the session ended with %v, want %q", err, reason)
	}
}

func TestReloadEndsSessions(t *testing.T) {
	stays, goes := nodefixture.NewKey(t), nodefixture.NewKey(t)
	list := filepath.Join(t.TempDir(), "allow")
	writeFile(t, list, string(stays.ID())+"\n"+string(goes.ID())+"\n")
	n, _ := start(t, configure(t, "n", allowing(list)))
	connect := func(key *transport.Identity) (*vat.Vat, names.Directory) {
		v := nodefixture.NewClient(t, key)
		d := names.Directory(v.Bootstrap(t.Context(), n.Vat().ID(), n.Vat().Addrs()...))
		t.Cleanup(d.Release)
		if err := membership.Identify(t.Context(), d); err != nil {
			t.Fatal(err)
		}
		return v, d
	}
	_, kept := connect(stays)
	v, lost := connect(goes)
	writeFile(t, list, string(stays.ID())+"\n")
	if err := n.Reload(); err != nil {
		t.Fatal(err)
	}
	wantSessionEnd(t, v, lost, "no longer in the list of allowed vats")
	if err := membership.Identify(t.Context(), kept); err != nil {
		t.Errorf("a vat that is still allowed: %v", err)
	}
}

// An expulsion survives a restart of the whole cluster.
func TestExpelOutlastsCluster(t *testing.T) {
	cfg, bob := configure(t, "alice"), nodefixture.NewKey(t).ID()
	for _, first := range []bool{true, false} {
		n, _ := start(t, cfg)
		if first {
			if err := n.Member().Expel(bob, "stolen laptop"); err != nil {
				t.Fatal(err)
			}
		}
		if got := n.Member().Expelled(); len(got) != 1 || got[0].ID != bob {
			t.Errorf("Expelled() = %+v, want bob", got)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
	}
	writeFile(t, filepath.Join(cfg.Data, "expulsions"), "none")
	cfg.Logger = slog.New(slog.DiscardHandler)
	if n, err := vatwork.Start(t.Context(), cfg); err == nil {
		t.Errorf("Start() with a malformed file = nil, want an error; Close() = %v", n.Close())
	} else if !strings.Contains(err.Error(), "remove the file") {
		t.Errorf("Start() with a malformed file = %v, want an error that says what to do", err)
	}
}

// When the command to expel a vat returns, the expulsion is on disk, and survives a crash.
func TestExpelCommandSaves(t *testing.T) {
	n, _ := start(t, configure(t, "n"))
	c, err := control.Dial(t.Context(), n.Data(), 0)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var last []byte
	for range 5 {
		if _, err := c.Control.Expel(t.Context(), string(nodefixture.NewKey(t).ID()), ""); err != nil {
			t.Fatal(err)
		}
		saved, err := os.ReadFile(filepath.Join(n.Data(), "expulsions"))
		if err != nil || bytes.Equal(saved, last) {
			t.Fatalf("the expulsion was not saved: %v", err)
		}
		last = saved
	}
}

// An expelled member loses its sessions with all members, and is refused by one that joins later.
func TestExpel(t *testing.T) {
	simulate(t, func(t *testing.T) {
		alice, _ := start(t, configure(t, "alice"))
		join := func(name string) *vatwork.Node {
			n, _ := start(t, configure(t, name, joining(alice)))
			return n
		}
		bob, carol := join("bob"), join("carol")
		if err := bob.Member().WaitFor(t.Context(), carol.Vat().ID()); err != nil {
			t.Fatal(err)
		}
		reach := func(n *vatwork.Node) names.Directory {
			d := names.Directory(bob.Vat().Bootstrap(t.Context(), n.Vat().ID(), n.Vat().Addrs()...))
			t.Cleanup(d.Release)
			return d
		}
		atAlice, atCarol := reach(alice), reach(carol)
		for _, d := range []names.Directory{atAlice, atCarol} {
			if err := membership.Identify(t.Context(), d); err != nil {
				t.Fatal(err)
			}
		}
		if err := alice.Member().Expel(bob.Vat().ID(), "stolen laptop"); err != nil {
			t.Fatal(err)
		}
		wantSessionEnd(t, bob.Vat(), atAlice, "expelled by alice: stolen laptop")
		wantSessionEnd(t, bob.Vat(), atCarol, "expelled by alice: stolen laptop")
		for _, n := range []*vatwork.Node{alice, carol, join("dave")} {
			if err := membership.Identify(t.Context(), reach(n)); err == nil || !strings.Contains(err.Error(), "expelled") {
				t.Errorf("bob calls %s: %v, want an error that says that he is expelled", n.Name(), err)
			}
		}
		if err := carol.Member().Readmit(bob.Vat().ID()); err != nil {
			t.Fatal(err)
		}
		if err := membership.Identify(t.Context(), reach(carol)); err != nil {
			t.Errorf("bob is readmitted, and calls carol: %v", err)
		}
	})
}

// TestReloadNamesSettings expects errors at the control socket to name settings as the operator
// knows them.
func TestReloadNamesSettings(t *testing.T) {
	list := filepath.Join(t.TempDir(), "allow")
	writeFile(t, list, "")
	n, _ := start(t, configure(t, "n", allowing(list), func(c *vatwork.Config) {
		c.SettingName = func(field string) string { return "--" + strings.ToLower(field) }
	}))
	writeFile(t, list, "nonsense\n")
	c, err := control.Dial(t.Context(), n.Data(), 0)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if err := c.Control.Reload(t.Context()); err == nil || !strings.Contains(err.Error(), "--allow: "+list) || strings.Contains(err.Error(), "Config.") {
		t.Errorf("Reload() = %v, want an error that calls the setting --allow", err)
	}
}
