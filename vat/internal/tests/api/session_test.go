package api

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	protocol "github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// resting returns an option for world.start, which sets Limits.Idle.
func resting(d time.Duration) func(*vat.Config, *transport.Config) {
	return func(cfg *vat.Config, _ *transport.Config) { cfg.Limits.Idle = d }
}

func (m *member) wantSessions(when string, n int) {
	m.world.Helper()
	if got := m.sessions(); got != n {
		m.world.Errorf("%s has %d sessions %s, want %d", m.ID(), got, when, n)
	}
}

// TestIdleSessionEnds checks that a session lasts while a reference is held, and ends when
// Limits.Idle has passed after its release. A second session does the same.
func TestIdleSessionEnds(t *testing.T) {
	inWorld(t, func(w *world) {
		alice, bob := w.start("alice", resting(time.Hour)), w.start("bob", resting(time.Minute))
		for range 2 {
			p := alice.reach("bob")
			for range 2 {
				if err := note(w.Context(), p, 1); err != nil {
					w.Errorf("Note() of what is held = %v", err)
				}
				time.Sleep(2 * time.Hour)
			}
			p.Release()
			synctest.Wait()
			time.Sleep(time.Minute - 1)
			alice.wantSessions("just before Limits.Idle", 1)
			time.Sleep(time.Nanosecond)
			alice.wantSessions("after Limits.Idle", 0)
			bob.wantSessions("after Limits.Idle", 0)
		}
		if n := bob.Exceeded()["Idle"]; n != 2 {
			w.Errorf("Exceeded() counts %d idle sessions, want 2", n)
		}
	})
}

// TestBootstrapFor offers a bootstrap capability only to Alice. Its object is shut down when she
// releases it.
func TestBootstrapFor(t *testing.T) {
	inWorld(t, func(w *world) {
		made := make(chan *probe, 1)
		w.start("host", func(cfg *vat.Config, _ *transport.Config) {
			cfg.Bootstrap.Release()
			cfg.Bootstrap = capnp.Client{}
			cfg.BootstrapFor = func(peer transport.VatID) capnp.Client {
				if peer != id("alice") {
					return capnp.Client{}
				}
				p, client := newProbe()
				made <- p
				return capnp.Client(client)
			}
		})
		forAlice := w.at("alice").reach("host")
		if err := note(w.Context(), forAlice, 1); err != nil {
			w.Errorf("Note() by alice = %v", err)
		}
		w.wantError("Note() by bob", note(w.Context(), w.at("bob").reach("host"), 1), exc.Unimplemented, "offers no bootstrap")
		p := receive(w, "capability for alice", made)
		p.wantNotes(w, 1)
		forAlice.Release()
		receive(w, "shutdown of what was for alice", p.shut)
	}, "alice", "bob")
}

// TestNewChecksBootstrap gives a vat two bootstrap capabilities.
func TestNewChecksBootstrap(t *testing.T) {
	network, err := transport.NewMemory().Vat("a", transport.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer network.Close()
	_, err = vat.New(vat.Config{
		Network:      network,
		Serve:        func(*vat.Vat) (capnp.Client, error) { return capnp.Client{}, nil },
		BootstrapFor: func(transport.VatID) capnp.Client { return capnp.Client{} },
	})
	if err == nil || !strings.Contains(err.Error(), "BootstrapFor") {
		t.Errorf("New() = %v, want an error that names BootstrapFor", err)
	}
}

// TestBootstrapFails asks for the bootstrap of vats that cannot be reached. The error of each call
// says why.
func TestBootstrapFails(t *testing.T) {
	for _, tt := range []struct {
		name string
		id   transport.VatID
		typ  exc.Type
		want string
	}{
		{"unknown", id("nobody"), exc.Disconnected, "cannot reach"},
		{"itself", id("alice"), exc.Disconnected, "itself"},
		{"name of a member", "bob", exc.Failed, `want "ed25519:"`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				for range 2 {
					p := testapi.Probe(w.at("alice").Bootstrap(w.Context(), tt.id))
					for range 2 {
						w.wantError("Note()", note(w.Context(), p, 1), tt.typ, tt.want)
					}
					p.Release()
				}
			}, "alice")
		})
	}
}

// moved is a directory that returns a former address of Bob first, and then his current one.
type moved struct{ asked atomic.Int32 }

func (m *moved) Addresses(transport.VatID) []string {
	if m.asked.Add(1) == 1 {
		return []string{"mem!former"}
	}
	return []string{"mem!bob"}
}

func TestDialLooksAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		alice := w.start("alice", func(cfg *vat.Config, _ *transport.Config) { cfg.Directory = &moved{} })
		if err := note(w.Context(), alice.reach("bob"), 1); err != nil {
			w.Errorf("Note() = %v", err)
		}
	}, "bob")
}

// TestSuspect reports to alice that bob is dead. She ends the session with him, unless she gets any
// message from him within Limits.Probe.
func TestSuspect(t *testing.T) {
	const probe = 2 * time.Second
	for _, tt := range []struct {
		name  string
		begin func(alice, bob *member)
		lives bool
	}{
		{"lives", func(alice, _ *member) { alice.Suspect(id("bob"), "declared failed") }, true},
		{"does not answer", func(alice, _ *member) {
			alice.world.link("bob", "alice").Hold()
			alice.Suspect(id("bob"), "declared failed")
		}, false},
		{"is not asked, but calls", func(alice, bob *member) {
			alice.world.link("alice", "bob").Hold()
			alice.Suspect(id("bob"), "declared failed")
			_, release := bob.reached[0].Note(alice.world.Context(), ofNote(1))
			alice.world.Cleanup(release)
		}, true},
		{"dies after its answer", func(alice, _ *member) {
			alice.Suspect(id("bob"), "declared failed")
			time.Sleep(probe / 2)
			alice.world.link("bob", "alice").Hold()
			alice.Suspect(id("bob"), "declared failed")
		}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				alice, bob := w.at("alice"), w.at("bob")
				running, release := alice.connected("bob").Wait(w.Context(), nil)
				defer release()
				bob.connected("alice")
				synctest.Wait() // nothing is on its way that would count as a sign of life
				tt.begin(alice, bob)
				time.Sleep(2 * probe)
				if tt.lives {
					alice.wantSessions("with a vat that lives", 1)
				} else {
					_, err := running.Struct()
					w.wantError("Wait() at a dead vat", err, exc.Disconnected, "declared failed")
					w.wantError("Wait() at a dead vat", err, exc.Disconnected, "Limits.Probe")
				}
				w.link("alice", "bob").Free()
				w.link("bob", "alice").Free()
			}, "alice", "bob")
		})
	}
}

// TestOlderRun connects an earlier run of a vat while there is a session with a later run. The
// earlier run is refused. But the later run must show that it is alive: if the clock of bob was set
// back, the "earlier" run is really the new one.
func TestOlderRun(t *testing.T) {
	inWorld(t, func(w *world) {
		alice := w.at("alice")
		run := func(epoch uint64) (transport.Network, transport.Conn) {
			n, err := w.memory.Vat("bob", transport.Config{Epoch: epoch})
			if err != nil {
				w.Fatal(err)
			}
			conn, err := n.Dial(w.Context(), id("alice"), w.memory.Addresses(id("alice")))
			if err != nil {
				w.Fatal(err)
			}
			w.Cleanup(func() { conn.Close() })
			return n, conn
		}
		first := func(conn transport.Conn) rpc.Message {
			frame, err := conn.ReadFrame()
			if err != nil {
				w.Fatal(err)
			}
			m, err := rpc.ReadRootMessage(frame)
			if err != nil {
				w.Fatal(err)
			}
			return m
		}
		n, later := run(5)
		alice.wantSessions("with the later run", 1)
		n.Close() // the connection stays
		n, earlier := run(3)
		defer n.Close()
		if m := first(earlier); m.Which() != rpc.Message_Which_abort {
			w.Errorf("the earlier run gets %v, want an Abort", m.Which())
		} else if e, _ := m.Abort(); true {
			if reason, _ := e.Reason(); !strings.Contains(reason, "a later run of bob") {
				w.Errorf("the Abort says %q, want that there is a later run", reason)
			}
		}
		if m := first(later); m.Which() != rpc.Message_Which_bootstrap {
			w.Errorf("the later run gets %v, want a Bootstrap", m.Which())
		}
		time.Sleep(2 * time.Second)
		alice.wantSessions("after Limits.Probe without an answer", 0)
	}, "alice")
}

// TestFaultIsLogged lets a peer release a capability that it does not have.
func TestFaultIsLogged(t *testing.T) {
	inWorld(t, func(w *world) {
		var log lockedBuffer
		alice := w.start("alice", func(cfg *vat.Config, _ *transport.Config) {
			cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		})
		w.dialRaw("mallory", alice).send(protocol.Message{Kind: protocol.Release, ID: 7, Count: 1})
		alice.wantSessions("after the fault", 0)
		if got := log.take(); !strings.Contains(got, "broke the protocol") || !strings.Contains(got, string(id("mallory"))) {
			w.Errorf("the log says %q, want the fault and its peer", got)
		}
	})
}
