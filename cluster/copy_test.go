package cluster

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/sim"
)

// journal keeps a node's log.
type journal struct {
	mu      sync.Mutex
	text    bytes.Buffer
	written chan struct{} // has an element if there may be new lines
}

func newJournal() *journal { return &journal{written: make(chan struct{}, 1)} }

func (j *journal) Write(b []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	select {
	case j.written <- struct{}{}:
	default:
	}
	return j.text.Write(b)
}

func (j *journal) logger() *slog.Logger { return slog.New(slog.NewTextHandler(j, nil)) }

// lines returns the lines that have all of parts.
func (j *journal) lines(parts ...string) (found []string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for line := range strings.Lines(j.text.String()) {
		if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(line, part) }) {
			found = append(found, line)
		}
	}
	return found
}

// waits waits for a line that has all of parts.
func (j *journal) waits(t *testing.T, parts ...string) {
	t.Helper()
	deadline := time.After(patience)
	for len(j.lines(parts...)) == 0 {
		select {
		case <-j.written:
		case <-deadline:
			j.mu.Lock()
			defer j.mu.Unlock()
			t.Fatalf("no line with %q in\n%s", parts, j.text.String())
		}
	}
}

// TestCopiedKey starts a second node with the key of bob, as after cloning a machine, with the same name and with
// another one.
func TestCopiedKey(t *testing.T) {
	for _, name := range []string{"bob", "bob2"} {
		t.Run("named "+name, func(t *testing.T) {
			logs := map[string]*journal{"alice": newJournal(), "bob": newJournal(), "carol": newJournal()}
			alice, bob, carol := three(t, func(c *Config) {
				c.Logger = logs[c.Name].logger()
				unprobed(c)
			})
			cfg := configOf("bob")
			copyLog := newJournal()
			cfg.Name, cfg.Logger, cfg.Join, cfg.Addresses = name, copyLog.logger(), []string{carol.GossipAddr()}, []string{"tcp!copy:1"}
			second := start(t, cfg)

			logs["bob"].waits(t, "level=ERROR", "two nodes have the same key", "otherGossip="+second.GossipAddr())
			copyLog.waits(t, "level=ERROR", "two nodes have the same key", "otherGossip="+bob.GossipAddr())
			original := bob.Addresses(bob.id)
			for _, w := range []*testNode{alice, carol} {
				w.until("the first bob", func() bool { return slices.Equal(w.Addresses(bob.id), original) })
				if id, ok := w.Lookup("bob"); !ok || id != bob.id {
					t.Errorf("%s: Lookup(bob) = %s, %v, want the first one", w.name, id.Short(), ok)
				}
			}
			// The copy takes over when the first one is gone.
			bob.close()
			for _, w := range []*testNode{alice, carol} {
				w.until("the copy", func() bool { return slices.Equal(w.Addresses(bob.id), cfg.Addresses) })
			}
		})
	}
}

// TestCopyGone ends the copy. The first node stays.
func TestCopyGone(t *testing.T) {
	log := newJournal()
	alice, bob, carol := three(t, func(c *Config) {
		c.Logger = log.logger()
		unprobed(c)
	})
	cfg := configOf("bob")
	cfg.Join, cfg.Addresses = []string{carol.GossipAddr()}, []string{"tcp!copy:1"}
	second := start(t, cfg)
	log.waits(t, "two nodes have the same key")
	second.close()
	for _, w := range []*testNode{alice, carol} {
		w.until("the first bob", func() bool { return slices.Equal(w.Addresses(bob.id), bob.Addresses(bob.id)) })
	}
}

// TestClockSetBack starts bob again after his clock was set back, and the number of his last start was lost. His announcement is older
// than the one that the others know, and he has its address.
func TestClockSetBack(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, _ *sim.World) {
		alice, bob, carol := three(t, nil)
		bob.close()
		cfg := configOf("bob")
		cfg.Bind, cfg.Join, cfg.Addresses, cfg.Seq = bob.GossipAddr(), []string{alice.GossipAddr()}, []string{"tcp!new:1"}, 1
		start(t, cfg)
		for _, w := range []*testNode{alice, carol} {
			w.until("the new addresses of bob", func() bool { return slices.Equal(w.Addresses(bob.id), cfg.Addresses) })
		}
	})
}
