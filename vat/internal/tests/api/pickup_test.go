package api

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// idleUpload accepts all calls.
type idleUpload struct{}

func (idleUpload) Write(context.Context, []byte) error { return nil }
func (idleUpload) Complete(context.Context) error      { return nil }

// A dispenser returns the result of a function from Replace.
type dispenser func() (files.Upload, error)

func (d dispenser) Replace(context.Context) (files.Upload, error) { return d() }
func (dispenser) Read(context.Context, files.Sink) error          { return nil }

type option = func(*vat.Config, *transport.Config)

func offeringObject(x ref.Object) option {
	return func(cfg *vat.Config, _ *transport.Config) {
		cfg.Bootstrap.Release()
		cfg.Bootstrap, cfg.Offer = capnp.Client{}, x
	}
}

func limited(l vat.Limits) option {
	return func(cfg *vat.Config, _ *transport.Config) { cfg.Limits = l }
}

// startLoose starts a vat whose tables aren't checked at the end, because the garbage collector releases its references.
func (w *world) startLoose(name string, with ...option) *member {
	m := w.start(name, with...)
	m.closed = true
	return m
}

// startBroker starts Carol with an object, and Bob, who hands it out.
func (w *world) startBroker(with ...option) (bob *member) {
	w.startLoose("carol", append(with, offeringObject(files.NewUpload(idleUpload{})))...)
	var atCarol files.Upload
	bob = w.startLoose("bob", append(with, offeringObject(files.NewFile(dispenser(func() (files.Upload, error) { return atCarol, nil }))))...)
	atCarol = vat.Bootstrap[files.Upload](w.Context(), bob.Vat, id("carol"))
	if err := atCarol.Resolve(w.Context()); err != nil {
		w.Fatal(err)
	}
	return bob
}

// fetch gets n references from the dispenser of a vat, and calls none of them.
func (m *member) fetch(from string, n int) (all []files.Upload) {
	ctx := m.world.Context()
	source := vat.Bootstrap[files.File](ctx, m.Vat, id(from))
	for i := range n {
		all = append(all, source.Replace(ctx))
		if i%256 < 255 && i < n-1 {
			continue
		}
		if err := source.Read(ctx, files.Sink{}); err != nil { // waits for the earlier calls
			m.world.Fatal(err)
		}
	}
	return all
}

// wantWorking calls each reference.
func (w *world) wantWorking(all []files.Upload) {
	w.Helper()
	for i, x := range all {
		if err := x.Complete(w.Context()); err != nil {
			w.Fatalf("Complete() on reference %d of %d = %v", i, len(all), err)
		}
	}
}

// proxied returns how many calls m has counted for a reason.
func (m *member) proxied(reason string) vat.Proxied {
	for _, p := range m.Proxied() {
		if p.Reason == reason {
			return p
		}
	}
	m.world.Fatalf("Proxied() has no reason %q", reason)
	return vat.Proxied{}
}

// TestUncalledOutliveBroker hands out far more references than the host keeps provisions, and then stops the broker. No
// time passes while they are handed out, so most of them have to wait for room.
func TestUncalledOutliveBroker(t *testing.T) {
	n := longtests.Pick(600, 100_000)
	limits := limited(longtests.Pick(vat.Limits{Provisions: 64, Parked: 8}, vat.Limits{}))
	for name, stop := range map[string]func(*world, *member){
		"gracefully": func(w *world, bob *member) {
			if err := bob.Shutdown(w.Context()); err != nil {
				w.Errorf("Shutdown() = %v", err)
			}
		},
		"killed 100 ms later": func(w *world, bob *member) {
			time.Sleep(100 * time.Millisecond)
			w.link("bob", "alice").Cut()
			w.link("bob", "carol").Cut()
			bob.close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				bob, alice := w.startBroker(limits), w.startLoose("alice", limits)
				all := alice.fetch("bob", n)
				stop(w, bob)
				w.wantWorking(all)
				if h := alice.Handoffs(); h != (vat.Handoffs{Accepted: uint64(n)}) {
					w.Errorf("Handoffs() = %+v, want %d that were accepted", h, n)
				}
			})
		})
	}
}

// TestPickupsWaitForProvides delays the Provides. The host would refuse Accepts beyond Limits.Parked.
func TestPickupsWaitForProvides(t *testing.T) {
	inWorld(t, func(w *world) {
		limits := limited(vat.Limits{Parked: 8})
		bob, alice := w.startBroker(limits), w.startLoose("alice", limits)
		w.link("bob", "carol").Hold()
		all := alice.fetch("bob", 100)
		time.Sleep(time.Second)
		w.link("bob", "carol").Free()
		synctest.Wait()
		bob.close()
		w.wantWorking(all)
		if n := w.at("carol").Exceeded()["Parked"]; n > 0 {
			w.Errorf("Carol has refused %d Accepts", n)
		}
	})
}

// TestDroppedIsNotPickedUp releases a reference at once, which must cost no connection.
func TestDroppedIsNotPickedUp(t *testing.T) {
	inWorld(t, func(w *world) {
		w.startBroker()
		alice := w.startLoose("alice")
		alice.fetch("bob", 1)[0].Release()
		time.Sleep(time.Second)
		if n := alice.sessions(); n != 1 {
			w.Errorf("Alice has %d sessions, want only the one with Bob", n)
		}
	})
}

// TestDirectAfterOutage fails pickups while Alice can't connect to Carol. Nothing else makes her try again.
func TestDirectAfterOutage(t *testing.T) {
	inWorld(t, func(w *world) {
		var isOver atomic.Bool
		var dials atomic.Int32
		bob := w.startBroker()
		alice := w.startLoose("alice", func(_ *vat.Config, cfg *transport.Config) {
			cfg.Admit = func(_ context.Context, peer transport.VatID) error {
				if peer == id("carol") && !isOver.Load() {
					dials.Add(1)
					return errors.New("not now")
				}
				return nil
			}
		})
		all := alice.fetch("bob", 10)
		time.Sleep(time.Hour)
		if n := dials.Load(); n < 2 || n > 8 {
			w.Errorf("Alice has dialed %d times in an hour, want a few", n)
		}
		isOver.Store(true)
		time.Sleep(20 * time.Minute)
		bob.close()
		w.wantWorking(all)
	})
}

func refusing(name string) option {
	return func(_ *vat.Config, cfg *transport.Config) {
		cfg.Admit = func(_ context.Context, peer transport.VatID) error {
			if peer == id(name) {
				return errors.New("not on the list")
			}
			return nil
		}
	}
}

// TestLimitHitsOnlyItsPeer lets peers that can't reach the host hold more references than the host keeps provisions.
// Dave still gets a handoff.
func TestLimitHitsOnlyItsPeer(t *testing.T) {
	inWorld(t, func(w *world) {
		var log lockedBuffer
		bob := w.startBroker(limited(vat.Limits{Provisions: 8}), func(cfg *vat.Config, _ *transport.Config) {
			cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		})
		var held []files.Upload
		for _, name := range []string{"a", "b", "c", "d", "e"} {
			held = append(held, w.startLoose(name, refusing("carol")).fetch("bob", 10)...)
			time.Sleep(time.Second)
		}
		dave := w.startLoose("dave")
		x := dave.fetch("bob", 1)
		w.wantWorking(append(held, x...))
		if host := vat.HostOf(dave.Vat, x[0]); host != id("carol") {
			w.Errorf("Dave's calls go to %s, want carol", host)
		}
		if said := log.take(); !strings.Contains(said, "peer=e host=carol limit=Limits.Provisions") || strings.Contains(said, "dave") {
			w.Errorf("the log says %q", said)
		}
		limit, vine := bob.proxied("limit"), bob.proxied("not_picked_up")
		if limit.Calls != 40 || vine.Calls != 10 || limit.Caller != id("e") || limit.Host != id("carol") || bob.Exceeded()["Provisions"] < 40 {
			w.Errorf("Bob has counted %+v, %+v and %v", limit, vine, bob.Exceeded())
		}
		if p := w.at("e").proxied("unreachable"); p.Calls != 2 || p.Via != id("bob") || !strings.Contains(p.Err.Error(), "not on the list") {
			w.Errorf("the caller has counted %+v", p)
		}
	})
}

// TestShutdownWithoutPickup stops a broker whose reference isn't picked up. It doesn't wait for a peer that has given up,
// and waits for a silent one until its context ends.
func TestShutdownWithoutPickup(t *testing.T) {
	for _, isSilent := range []bool{false, true} {
		inWorld(t, func(w *world) {
			bob, alice := w.startBroker(), w.startLoose("alice", refusing("carol"))
			all := alice.fetch("bob", 1)
			if isSilent {
				w.link("alice", "bob").Hold()
			}
			ctx, cancel := context.WithTimeout(w.Context(), time.Second)
			defer cancel()
			if err := bob.Shutdown(ctx); (err != nil) != isSilent || isSilent && !strings.Contains(err.Error(), "not picked up: 1") {
				w.Errorf("silent: %v: Shutdown() = %v", isSilent, err)
			}
			all[0].Release()
		})
	}
}

// A closingUpload reports its Shutdown.
type closingUpload struct {
	idleUpload
	closed chan struct{}
}

func (u closingUpload) Shutdown() { close(u.closed) }

// TestActorsStopBeforePickup stops a broker whose recipient is silent. That must not use up the time of the broker's actors.
func TestActorsStopBeforePickup(t *testing.T) {
	inWorld(t, func(w *world) {
		bob, alice, closed := w.startBroker(), w.startLoose("alice"), make(chan struct{})
		actor, err := vat.Spawn[files.Upload](bob.Vat, files.UploadMethods, func() files.UploadServer { return closingUpload{closed: closed} })
		if err != nil {
			w.Fatal(err)
		}
		defer actor.Release()
		defer alice.fetch("bob", 1)[0].Release()
		w.link("alice", "bob").Hold()
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		stopped := make(chan error)
		go func() { stopped <- bob.Shutdown(ctx) }()
		if <-closed; ctx.Err() != nil {
			w.Error("the actor was stopped only after the grace period")
		}
		if err := <-stopped; err == nil {
			w.Error("Shutdown() did not wait for the pickup")
		}
	})
}
