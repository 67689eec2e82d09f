package api

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// A mortalUpload is an actor that stops when Complete is called.
type mortalUpload struct{ idleUpload }

func (mortalUpload) Complete(ctx context.Context) error {
	vat.ActorOf(ctx).Stop(errors.New("completed"))
	return nil
}

// startSpawner starts Carol, who hands out a new actor for each call.
func (w *world) startSpawner(with ...option) (carol *member) {
	spawn := dispenser(func() (files.Upload, error) {
		return vat.Spawn[files.Upload](carol.Vat, files.UploadMethods, func() files.UploadServer { return mortalUpload{} })
	})
	carol = w.startLoose("carol", append(with, offeringObject(files.NewFile(spawn)))...)
	return carol
}

// watchAll watches each reference, and waits until the vats have nothing left to do.
func (m *member) watchAll(all []files.Upload) (watches []<-chan error) {
	for _, x := range all {
		watches = append(watches, vat.Watch(m.world.Context(), m.Vat, x))
	}
	synctest.Wait()
	return watches
}

// wantReports checks that exactly the watches for which isLost returns true have reported, with text in their reason.
func (w *world) wantReports(watches []<-chan error, text string, isLost func(i int) bool) {
	w.Helper()
	time.Sleep(time.Minute)
	for i, lost := range watches {
		select {
		case err, isNew := <-lost:
			if isNew && (!isLost(i) || !strings.Contains(err.Error(), text)) || !isNew && isLost(i) {
				w.Fatalf("watch %d of %d reports %v", i, len(watches), err)
			}
		default:
			if isLost(i) {
				w.Fatalf("watch %d of %d is silent, want %q", i, len(watches), text)
			}
		}
	}
}

func never(int) bool  { return false }
func always(int) bool { return true }

func withoutFeatures(f transport.Features) option {
	return func(_ *vat.Config, cfg *transport.Config) { cfg.Features = transport.AllFeatures &^ f }
}

// TestManyWatches watches far more actors than a peer may have calls, and stops every tenth.
func TestManyWatches(t *testing.T) {
	n := longtests.Pick(2000, 100_000)
	limits := limited(longtests.Pick(vat.Limits{Calls: 300, Questions: 600, Answers: 600, CallBytes: 300 << 10}, vat.Limits{}))
	inWorld(t, func(w *world) {
		carol, alice := w.startSpawner(limits), w.startLoose("alice", limits)
		all := alice.fetch("carol", n)
		watches := alice.watchAll(all)
		w.wantReports(watches, "", never)
		for i := 0; i < n; i += 10 {
			w.wantWorking(all[i : i+1])
		}
		w.wantReports(watches, "completed", func(i int) bool { return i%10 == 0 })
		if exceeded := len(alice.Exceeded()) + len(carol.Exceeded()); exceeded > 0 {
			w.Errorf("limits were reached: %v and %v", alice.Exceeded(), carol.Exceeded())
		}
		w.link("alice", "carol").Cut()
		w.wantReports(watches, "carol", func(i int) bool { return i%10 != 0 })
	})
}

// TestWatchesOfOneObject makes many watches on one actor, which must cost its host no goroutine each.
func TestWatchesOfOneObject(t *testing.T) {
	inWorld(t, func(w *world) {
		w.startSpawner()
		alice := w.startLoose("alice")
		x := alice.fetch("carol", 1)[0]
		ctx, cancel := context.WithCancel(w.Context())
		first := vat.Watch(ctx, alice.Vat, x)
		synctest.Wait()
		before := runtime.NumGoroutine()
		var watches []<-chan error
		for range 1000 {
			watches = append(watches, vat.Watch(w.Context(), alice.Vat, x))
		}
		cancel()
		if synctest.Wait(); runtime.NumGoroutine() > before+100 {
			w.Errorf("there are %d goroutines, and were %d", runtime.NumGoroutine(), before)
		}
		if err := <-first; err != nil {
			w.Errorf("a watch that was canceled reports %v", err)
		}
		w.wantWorking([]files.Upload{x})
		w.wantReports(watches, "completed", always)
	})
}

// TestWatchesBeyondLimit watches more objects than either vat allows. The watches that don't fit say so, and block no call.
func TestWatchesBeyondLimit(t *testing.T) {
	for name, tt := range map[string]struct{ alice, carol []option }{
		"of the watcher": {alice: []option{limited(vat.Limits{Watches: 10})}},
		"of the host":    {carol: []option{limited(vat.Limits{Watches: 10})}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.startSpawner(tt.carol...)
				alice := w.startLoose("alice", tt.alice...)
				all := alice.fetch("carol", 40)
				watches := alice.watchAll(all)
				w.wantReports(watches, "Limits.Watches", func(i int) bool { return i >= 10 })
				w.wantWorking(all)
				w.wantReports(watches[:10], "completed", always)
			})
		})
	}
}

// TestWatchesAtForeignHost has more watches than another implementation is sent. All of them notice the loss of the session.
func TestWatchesAtForeignHost(t *testing.T) {
	inWorld(t, func(w *world) {
		w.startSpawner(withoutFeatures(1 << vatnet.Feature_watches))
		alice := w.startLoose("alice", limited(vat.Limits{Calls: 20}))
		all := alice.fetch("carol", 40)
		watches := alice.watchAll(all)
		w.wantReports(watches, "", never)
		if len(alice.Exceeded()) == 0 {
			w.Error("no limit was reached")
		}
		w.wantWorking(all[:20])
		time.Sleep(time.Minute)
		w.wantReports(watches, "completed", func(i int) bool { return i < 20 })
		w.link("alice", "carol").Cut()
		w.wantReports(watches, "carol", func(i int) bool { return i >= 20 })
	})
}

// TestMonitorsShareTheirWatch has more monitors than Limits.Watches. Only one on a further object is refused.
func TestMonitorsShareTheirWatch(t *testing.T) {
	inWorld(t, func(w *world) {
		w.startSpawner()
		alice := w.startLoose("alice", limited(vat.Limits{Watches: 2}))
		all := alice.fetch("carol", 3)
		var monitors []<-chan error
		for i := range 10 {
			monitors = append(monitors, alice.monitor(all[i%2]))
		}
		if _, err := alice.tryMonitor(all[2]); !exc.IsType(err, exc.Overloaded) {
			w.Errorf("Monitor returned %v beyond the limit, want overloaded", err)
		}
		w.wantWorking(all[1:2])
		w.wantReports(monitors, "completed", func(i int) bool { return i%2 == 1 })
		third := alice.monitor(all[2])
		w.wantWorking(all[2:])
		w.wantReports([]<-chan error{third}, "completed", always)
		runtime.KeepAlive(all)
	})
}

// TestWatchByAnyRoute loses a plain object, which doesn't know watches, at the far end of each kind of route.
func TestWatchByAnyRoute(t *testing.T) {
	for name, route := range map[string]func(w *world) (*member, files.Upload){
		"vine": func(w *world) (*member, files.Upload) {
			alice := w.startLoose("alice", refusing("carol"))
			return alice, alice.fetch("bob", 1)[0]
		},
		"watcher without handoffs": func(w *world) (*member, files.Upload) {
			alice := w.startLoose("alice", withoutFeatures(transport.FeatureHandoff))
			return alice, alice.fetch("bob", 1)[0]
		},
		"narrowed by the watcher": func(w *world) (*member, files.Upload) {
			alice := w.startLoose("alice", refusing("carol"))
			x, _, err := vat.Narrow(w.Context(), alice.Vat, alice.fetch("bob", 1)[0], vat.Only(files.UploadMethods))
			if err != nil {
				w.Fatal(err)
			}
			return alice, x
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				w.startBroker()
				alice, x := route(w)
				watches := alice.watchAll([]files.Upload{x})
				w.wantReports(watches, "", never)
				w.at("carol").close()
				w.wantReports(watches, "carol", always)
			})
		})
	}
}

// TestWatchOutlivesIntroducer starts a watch while the reference leads through Bob. His end is no loss once it has moved.
func TestWatchOutlivesIntroducer(t *testing.T) {
	t.Run("promise", func(t *testing.T) {
		inWorld(t, func(w *world) {
			w.startLoose("carol", offeringObject(files.NewUpload(idleUpload{})))
			var promise files.Upload
			bob := w.startLoose("bob", offeringObject(files.NewFile(dispenser(func() (files.Upload, error) { return promise, nil }))))
			promise, resolver := vat.NewPromise[files.Upload](bob.Vat)
			alice := w.startLoose("alice")
			watches := alice.watchAll(alice.fetch("bob", 1))
			resolver.Fulfill(vat.Bootstrap[files.Upload](w.Context(), bob.Vat, id("carol")))
			w.wantMoved(watches)
		})
	})
	t.Run("vine", func(t *testing.T) {
		inWorld(t, func(w *world) {
			w.startBroker()
			alice := w.startLoose("alice", func(cfg *vat.Config, _ *transport.Config) { cfg.Directory = book{id("bob"): {"mem!bob"}} })
			w.link("alice", "carol").Hold()
			all := alice.fetch("bob", 1)
			watches := append(alice.watchAll(all), alice.monitor(all[0]))
			defer runtime.KeepAlive(all)
			time.Sleep(time.Minute)
			if h := alice.Handoffs(); h.Vine != 1 {
				w.Fatalf("Handoffs() = %+v, want one by the vine", h)
			}
			w.link("alice", "carol").Free()
			w.at("carol").connected("alice")
			w.wantMoved(watches)
		})
	})
}

// monitor returns a channel that gets what vat.Monitor reports about x to a new actor.
func (m *member) monitor(x files.Upload) <-chan error {
	lost, err := m.tryMonitor(x)
	if err != nil {
		m.world.Fatal(err)
	}
	return lost
}

func (m *member) tryMonitor(x files.Upload) (<-chan error, error) {
	lost := make(chan error, 1)
	actor, err := vat.Spawn[files.Sink](m.Vat, files.SinkMethods, func() files.SinkServer {
		return sinkFunc(func(ctx context.Context) error {
			_, err := vat.Monitor(vat.ActorOf(ctx), x, func(_ context.Context, reason error) { lost <- reason })
			return err
		})
	})
	m.world.Cleanup(actor.Release)
	return lost, errors.Join(err, actor.Write(m.world.Context(), nil), actor.WaitStreaming(m.world.Context()))
}

type sinkFunc func(context.Context) error

func (f sinkFunc) Write(ctx context.Context, _ []byte) error { return f(ctx) }

// wantMoved checks that the watches report the end of Carol, and not that of Bob.
func (w *world) wantMoved(watches []<-chan error) {
	w.Helper()
	time.Sleep(time.Second)
	w.at("bob").close()
	w.wantReports(watches, "", never)
	w.at("carol").close()
	w.wantReports(watches, "carol", always)
}

// TestWatchOfBrokenPromise reports errors whose types a host also uses for watches that it doesn't take.
func TestWatchOfBrokenPromise(t *testing.T) {
	for _, kind := range []exc.Type{exc.Unimplemented, exc.Overloaded} {
		inWorld(t, func(w *world) {
			refuse := dispenser(func() (files.Upload, error) { return files.Upload{}, exc.New(kind, "", "no upload: Limits.Calls") })
			w.startLoose("bob", offeringObject(files.NewFile(refuse)))
			alice := w.startLoose("alice")
			x := vat.Bootstrap[files.File](w.Context(), alice.Vat, id("bob")).Replace(w.Context())
			w.wantReports(alice.watchAll([]files.Upload{x}), "no upload", always)
		})
	}
}

// A busyUpload is a plain object whose Complete waits until it is canceled.
type busyUpload struct{ idleUpload }

func (busyUpload) Complete(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

// TestWatchSkipsMailboxOfPlainObject expects an answer while the object is busy. A queued watch would delay the object's Shutdown
// method, and no stop would wait for it.
func TestWatchSkipsMailboxOfPlainObject(t *testing.T) {
	inWorld(t, func(w *world) {
		busy := dispenser(func() (files.Upload, error) { return files.NewUpload(busyUpload{}), nil })
		carol, alice := w.startLoose("carol", offeringObject(files.NewFile(busy))), w.startLoose("alice")
		all := alice.fetch("carol", 1)
		ctx, cancel := context.WithCancel(w.Context())
		defer cancel()
		go func() { _ = all[0].Complete(ctx) }()
		time.Sleep(time.Second)
		w.wantReports(alice.watchAll(all), "", never)
		if tree := carol.Tree().String(); strings.Count(tree, "  returned ") != 1 || strings.Count(tree, "  running ") != 1 {
			w.Errorf("want a watch that has returned, beside the running call:\n%s", tree)
		}
	})
}
