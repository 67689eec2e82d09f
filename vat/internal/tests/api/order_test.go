package api

import (
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// promise makes a new promise of m, which the probe of m holds.
func (m *member) promise() capnp.Resolver[testapi.Probe] {
	p, resolver := vat.NewPromise[testapi.Probe](m.Vat)
	m.object.keep(p)
	return resolver
}

// kept asks the probe of another vat for the capability that it holds. The caller must release it.
func (m *member) kept(name string) testapi.Probe {
	m.world.Helper()
	answer, release := m.connected(name).Kept(m.world.Context(), nil)
	defer release()
	r, err := answer.Struct()
	if err != nil {
		m.world.Fatalf("Kept() at %s = %v", name, err)
	}
	return r.Probe().AddRef()
}

// soon returns bob's reference to a promise of carol's, which resolves to x after a random delay.
func soon(w *world, x testapi.Probe) testapi.Probe {
	resolver := w.at("carol").promise()
	go func() {
		yield(200)
		resolver.Fulfill(x)
	}()
	return w.at("bob").kept("carol")
}

// yield lets other goroutines run, a random number of times below n.
func yield(n int) {
	for range rand.IntN(n) {
		runtime.Gosched()
	}
}

// TestOrderWhileResolving lets goroutines call a promise of bob's while it resolves. The calls of
// each goroutine arrive once, in the order in which they were made.
func TestOrderWhileResolving(t *testing.T) {
	reach := func(w *world, at, of string) testapi.Probe { return w.at(at).connected(of).AddRef() }
	links := [][2]string{{"", ""}, {"bob", "carol"}, {"alice", "bob"}, {"carol", "alice"}, {"alice", "carol"}, {"bob", "alice"}, {"carol", "bob"}}
	for _, tt := range []struct {
		name, host string
		to         func(w *world) testapi.Probe
	}{
		{"object of bob", "bob", func(w *world) testapi.Probe { return w.at("bob").local.AddRef() }},
		{"object of alice", "alice", func(w *world) testapi.Probe { return reach(w, "bob", "alice") }},
		{"object of carol", "carol", func(w *world) testapi.Probe { return reach(w, "bob", "carol") }},
		{"bootstrap on its way", "carol", func(w *world) testapi.Probe { return w.at("bob").reach("carol").AddRef() }},
		{"promise of carol, to her own", "carol", func(w *world) testapi.Probe { return soon(w, w.at("carol").local.AddRef()) }},
		{"promise of carol, to alice", "alice", func(w *world) testapi.Probe { return soon(w, reach(w, "carol", "alice")) }},
		{"promise of carol, to bob", "bob", func(w *world) testapi.Probe { return soon(w, reach(w, "carol", "bob")) }},
		{"promise of carol, to dave", "dave", func(w *world) testapi.Probe { return soon(w, reach(w, "carol", "dave")) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			for _, held := range links[:longtests.Pick(2, len(links))] {
				inWorld(t, func(w *world) {
					resolver := w.at("bob").promise()
					wait := callFromMany(w, w.at("alice").kept("bob"))
					to := tt.to(w)
					if held[0] != "" {
						w.link(held[0], held[1]).Hold()
					}
					yield(300)
					resolver.Fulfill(to)
					yield(2000)
					if held[0] != "" {
						w.link(held[0], held[1]).Free()
					}
					wait()
					wantOrder(w, w.at(tt.host).object.noted())
				}, "alice", "bob", "carol", "dave")
			}
		})
	}
}

const (
	callers    = 4
	callsOfOne = 50
)

// callFromMany starts goroutines that call Note, each with numbers of its own. wait waits for all
// results. callFromMany takes ownership of p.
func callFromMany(w *world, p testapi.Probe) (wait func()) {
	var all sync.WaitGroup
	for caller := range uint32(callers) {
		all.Go(func() {
			var calls sync.WaitGroup
			for n := range uint32(callsOfOne) {
				answer, release := p.Note(w.Context(), ofNote(caller*callsOfOne+n))
				calls.Go(func() {
					defer release()
					if _, err := answer.Struct(); err != nil {
						w.Errorf("Note() = %v", err)
					}
				})
				yield(3)
			}
			calls.Wait()
		})
	}
	return func() {
		all.Wait()
		p.Release()
	}
}

// wantOrder checks that notes has all calls of callFromMany, and those of each goroutine in order.
func wantOrder(w *world, notes []uint32) {
	w.Helper()
	var next [callers]uint32
	for _, n := range notes {
		caller := n / callsOfOne
		if n%callsOfOne != next[caller] {
			w.Errorf("call %d of caller %d has arrived in place of call %d", n%callsOfOne, caller, next[caller])
			return
		}
		next[caller]++
	}
	if len(notes) != callers*callsOfOne {
		w.Errorf("%d calls have arrived, want %d", len(notes), callers*callsOfOne)
	}
}
