package names

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// logged collects the log of a registry.
type logged struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logged) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logged) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

// The log has one line about a member that joins without a directory, and one line when the member has got a directory.
func TestMemberWithoutDirectory(t *testing.T) {
	tests := []struct {
		name      string
		bootstrap capnp.Client
	}{
		{"no bootstrap capability", capnp.Client{}},
		{"another interface", capnp.Client(greeting.Greeter_ServerToClient(greeter{"b"}))},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tc := newTestCluster(t, "a")
			var log logged
			r := tc.nodes["a"].registry
			r.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
			without := tc.startVat("b", vat.Config{Bootstrap: tt.bootstrap})
			r.Joined(id("b"))
			for range 20 {
				tc.publish(tc.own("a"), "n", tc.nodes["a"].object(t))
				_, _, err := r.Lookup(t.Context(), "unknown")
				if err == nil {
					t.Error("Lookup finds a name that does not exist")
				}
				if _, err := r.Withdraw(context.Background(), "n", id("a")); err != nil {
					t.Error(err)
				}
			}
			if n := log.count("level=WARN"); n != 1 || log.count("member has no service registry") != 1 {
				t.Errorf("%d warnings, want one: %s", n, log.text.String())
			}
			without.close()
			r.Departed(id("b"), "has failed")
			tc.start("b")
			tc.meet("a", "b")
			tc.publish(tc.own("b"), "m", tc.nodes["b"].object(t))
			tc.wantGreeting(tc.own("a"), "m", "b")
			eventually(t, "the log does not say that the member answers again", func() bool { return log.count("member answers again") == 1 })
		})
	}
}

// TestMemberUnaware tells a member late that a node has started. The member refuses its calls until then, which is logged only
// if it takes longer than Patience.
func TestMemberUnaware(t *testing.T) {
	for _, tt := range []struct {
		name     string
		after    time.Duration
		warnings int
	}{
		{"soon aware", Patience / 2, 0},
		{"aware after a minute", time.Minute, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tc := newTestCluster(t, "old")
				defer tc.close()
				r := tc.start("new").registry
				var log logged
				r.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
				r.Joined(id("old"))
				if err := tc.nodes["new"].publish(t.Context(), "n", tc.nodes["new"].object(t)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(tt.after)
				tc.nodes["old"].registry.Joined(id("new"))
				time.Sleep(2 * maxPause)
				if got := tc.known("old", "n").State; got != Live {
					t.Errorf("the member knows the name as %v, want %v", got, Live)
				}
				if n, again := log.count("level=WARN"), log.count("answers again"); n != tt.warnings || again != tt.warnings {
					t.Errorf("%d warnings, %d ends of them, want %d: %s", n, again, tt.warnings, log.text.String())
				}
			})
		})
	}
}

// forge makes a member hold a name without a claim, with a date of 1970.
func (n *testNode) forge(t *testing.T, name string) {
	t.Helper()
	r, object := n.registry, n.kept(t)
	r.mu.Lock()
	o := &ownName{Record: Record{Name: name, State: Live, Holder: r.cfg.ID, Publisher: r.cfg.ID, Stamp: 1}}
	r.table.own[name] = o
	err := r.holdLocked(o, object, nil)
	r.mu.Unlock()
	if err != nil {
		t.Fatal(err)
	}
}

// A member cannot take a name with a forged date: the holder keeps the name, and the other members
// still believe the holder.
func TestForgedDate(t *testing.T) {
	tests := []struct {
		name    string
		members []string // at the time of the publication
	}{
		{"approved the claim", []string{"a", "b", "mallory"}},
		{"joined later", []string{"a", "b"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tc := newTestCluster(t, tt.members...)
			var log logged
			a := tc.nodes["a"].registry
			a.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
			p := tc.publish(tc.own("a"), "n", tc.nodes["a"].object(t))
			if tc.nodes["mallory"] == nil {
				tc.start("mallory")
				tc.meet("a", "mallory")
				tc.meet("b", "mallory")
				eventually(t, "mallory does not know n", func() bool { return tc.known("mallory", "n").State == Live })
				eventually(t, "a has not heard from mallory", func() bool {
					a.mu.Lock()
					defer a.mu.Unlock()
					return !a.table.others[id("mallory")].contestable["n"]
				})
			}
			tc.nodes["mallory"].forge(t, "n")
			for range 3 {
				tc.nodes["mallory"].registry.tellAll(t.Context(), "n")
				tc.wantGreeting(tc.own("a"), "n", "a")
				tc.wantGreeting(tc.own("b"), "n", "a")
			}
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			if why, err := p.Ended(ctx); err == nil {
				t.Errorf("the publication has ended: %s", why)
			}
			if n := log.count("level=ERROR"); n != 1 {
				t.Errorf("%d errors are logged, want 1: %s", n, log.text.String())
			}
		})
	}
}

// TestMemberWasConfined lets a new member call a node that hasn't heard of it yet, and takes it for a guest. Later, the
// member must tell that node its names without being asked.
func TestMemberWasConfined(t *testing.T) {
	tc := newTestCluster(t, "new")
	var lobby *Registry
	lobby = New(Config{ID: id("lobby"), Name: "lobby", Outsider: func(peer transport.VatID) directoryapi.Outsider {
		if lobby.isMember(peer) {
			return directoryapi.Outsider{}
		}
		return directoryapi.Outsider{IsConfined: true, Find: func(context.Context, string) (ref.Ref, error) { return ref.Ref{}, nil }}
	}})
	n := tc.startVat("lobby", vat.Config{OfferFor: lobby.OfferFor})
	n.registry = lobby
	lobby.Start(n.vat)

	member := tc.nodes["new"]
	member.registry.Joined(id("lobby"))
	tc.publish(tc.own("new"), "early", member.object(t))
	if known := lobby.Stats().Known; known != 0 {
		t.Errorf("a guest has told the lobby %d names", known)
	}
	lobby.Joined(id("new"))
	tc.publish(tc.own("new"), "late", member.object(t))
	eventually(t, "the lobby knows both names", func() bool { return lobby.Stats().Known == 2 })
}
