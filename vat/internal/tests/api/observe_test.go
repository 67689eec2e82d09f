package api

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// An Observer gets the calls of objects with their names, and panics, until another one replaces it. A second Observer gets them, too.
func TestObserve(t *testing.T) {
	v := soloVat(t)
	g, err := vat.Spawn[greeting.Greeter](v, greeting.Greeter_Methods, func() greeting.Greeter_Server { return new(moody) }, vat.Named("moody"))
	if err != nil {
		t.Fatal(err)
	}
	defer g.Release()
	called, panicked := make(chan vat.CallEvent, 10), make(chan vat.PanicEvent, 10)
	others := make(chan any, 10)
	v.Observe(vat.Observer{Called: func(e vat.CallEvent) { others <- e }, Panicked: func(e vat.PanicEvent) { others <- e }})
	replace := v.Observe(vat.Observer{})
	replace(vat.Observer{Called: func(e vat.CallEvent) { called <- e }, Panicked: func(e vat.PanicEvent) { panicked <- e }})
	greet := func(name string) {
		answer, release := g.Greet(t.Context(), func(p greeting.Greeter_greet_Params) error { return p.SetName(name) })
		defer release()
		_, _ = answer.Struct() // The observer gets the error, too.
	}
	greet("x")
	if e := <-called; e.Object != "object/moody" || e.Method.MethodName != "greet" || e.Caller != "" || e.Err != nil || e.Began.IsZero() {
		t.Errorf("the call is reported as %+v", e)
	}
	greet("boom")
	if e := <-called; e.Err == nil || e.Method.MethodName != "greet" {
		t.Errorf("the panic is reported as %+v", e)
	}
	if e := <-panicked; e.Object != "object/moody" || e.Reason != "moody went boom" || e.HasEnded {
		t.Errorf("the panic is reported as %+v", e)
	}
	replace(vat.Observer{})
	greet("boom")
	if len(called)+len(panicked) > 0 {
		t.Error("the former Observer is called")
	}
	for range 5 { // 3 calls and 2 panics
		<-others
	}
}

// Messages limits what Tap gets.
func TestObserveMessages(t *testing.T) {
	inWorld(t, func(w *world) {
		bob := w.at("bob")
		bob.object.keep(bob.connected("carol").AddRef())
		var mu sync.Mutex
		var got []rpc.Message_Which
		w.at("alice").Observe(vat.Observer{
			Messages: []rpc.Message_Which{rpc.Message_Which_accept, rpc.Message_Which_bootstrap},
			Tap: func(e vat.TapEvent) {
				mu.Lock()
				defer mu.Unlock()
				got = append(got, e.Message.Which())
			},
		})
		c := w.at("alice").kept("bob")
		defer c.Release()
		if err := note(w.Context(), c, 1); err != nil {
			w.Errorf("Note() = %v", err)
		}
		synctest.Wait()
		mu.Lock()
		defer mu.Unlock()
		if want := []rpc.Message_Which{rpc.Message_Which_bootstrap, rpc.Message_Which_accept}; !slices.Equal(got, want) {
			w.Errorf("the tap has got %v, want %v", got, want)
		}
	}, "alice", "bob", "carol")
}

// Messages limits only the Tap of its own Observer, not Config.Tap or other Observers.
func TestObserveMessagesBesideOthers(t *testing.T) {
	inWorld(t, func(w *world) {
		var all, got, other atomic.Int32
		alice := w.start("alice", func(cfg *vat.Config, _ *transport.Config) { cfg.Tap = func(vat.TapEvent) { all.Add(1) } })
		alice.Observe(vat.Observer{
			Messages: []rpc.Message_Which{rpc.Message_Which_bootstrap},
			Tap:      func(vat.TapEvent) { got.Add(1) },
		})
		alice.Observe(vat.Observer{
			Messages: []rpc.Message_Which{rpc.Message_Which_call},
			Tap:      func(vat.TapEvent) { other.Add(1) },
		})
		if err := note(w.Context(), alice.reach("bob"), 1); err != nil {
			w.Errorf("Note() = %v", err)
		}
		synctest.Wait()
		if all.Load() < 4 || got.Load() != 1 || other.Load() != 1 {
			w.Errorf("Config.Tap has got %d messages, and the Observers %d and %d, want all, 1 and 1", all.Load(), got.Load(), other.Load())
		}
	}, "bob")
}

// Sessions and Entries agree with Tree.
func TestSessions(t *testing.T) {
	inWorld(t, func(w *world) {
		c := w.at("alice").kept("bob")
		defer c.Release()
		all := w.at("alice").Sessions()
		if len(all) != 1 || all[0].Peer != id("bob") || !all[0].IsOpen || all[0].Sent == 0 {
			w.Fatalf("Sessions() = %+v", all)
		}
		tree := w.at("alice").Tree().Children[0]
		if entries := w.at("alice").Entries(id("bob"), 100); len(entries) != len(tree.Children)-1 { // without the transport
			w.Errorf("Entries() = %+v, and the tree has %+v", entries, tree.Children)
		}
	}, "alice", "bob")
}

// A Stop for an embargo's PID and the peer's Disembargo reach it in the same way. An observer that panics harms neither
// the session nor other observers.
func TestObserveEntries(t *testing.T) {
	x := newTrio(t)
	pid := pidOf(x.alice, "embargo")
	var got []string
	x.alice.Observe(vat.Observer{Entry: func(vat.EntryEvent) { panic("on purpose") }})
	x.alice.Observe(vat.Observer{Entry: func(e vat.EntryEvent) {
		if strings.HasSuffix(pid.Id, "/"+e.ID) {
			got = append(got, e.State+" "+e.Message)
		}
	}})
	if err := x.alice.ActorSystem().Root.StopFuture(pid).Wait(); err != nil {
		t.Fatal(err)
	}
	x.toBob.Free()
	x.eventually("end of the embargo", func() bool { return x.alice.Tables().Embargoes == 0 })
	if want := []string{"standing Stop", "stopped Disembargo"}; !slices.Equal(got, want) {
		t.Errorf("%s received %q, want %q", pid.Id, got, want)
	}
	x.note(x.carol)
}

// One-way messages in bundles normally skip their entries, but not while those are observed.
func TestObserveEntriesOfMessages(t *testing.T) {
	withAndWithoutBundles(t, func(l *busyLink) {
		var delivered, returns atomic.Int32
		to := l.subscriber(func(context.Context, uint32) error { delivered.Add(1); return nil })
		time.Sleep(time.Second)
		replace := l.bob.Observe(vat.Observer{Entry: func(e vat.EntryEvent) {
			if e.Message == "Return" {
				returns.Add(1)
			}
		}})
		for i := range uint32(5) {
			if i == 3 {
				replace(vat.Observer{})
			}
			l.send(to, i)
			time.Sleep(time.Second)
		}
		if delivered.Load() != 5 || returns.Load() != 3 {
			l.Errorf("%d messages delivered and %d observed, want 5 and 3", delivered.Load(), returns.Load())
		}
	}, nil, nil)
}
