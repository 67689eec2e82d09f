package gocapnp

import (
	"context"
	"sync"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// kept returns what p holds. The reference is released at the end of the test.
func kept(t testing.TB, p testapi.Probe) testapi.Probe {
	t.Helper()
	answer, release := p.Kept(t.Context(), nil)
	t.Cleanup(release)
	r, err := answer.Struct()
	if err != nil {
		t.Fatalf("Kept() = %v", err)
	}
	return r.Probe()
}

// isSame waits until a is resolved, and reports whether b is the same object.
func isSame(t testing.TB, a, b testapi.Probe) bool {
	t.Helper()
	if err := a.Resolve(t.Context()); err != nil {
		t.Fatalf("Resolve() = %v", err)
	}
	return a.IsSame(b)
}

// TestClientSame sends a capability to a vat twice, and sends a vat's own capability back to it.
func TestClientSame(t *testing.T) {
	capnpbugs.SkipIfOff(t)
	w := newWorld(t)
	atBob, service := newProbe()
	defer atBob.release()
	w.vat("plain:bob", capnp.Client(service))
	alice := w.vat("plain:alice", capnp.Client{})
	bob := testapi.Probe(alice.reach("plain:bob"))
	defer bob.Release()

	_, theirs := newProbe()
	atBob.held = theirs
	if a, b := kept(t, bob), kept(t, bob); !isSame(t, a, b) {
		t.Errorf("%v and %v are one object of bob, and differ", a, b)
	}

	_, mine := newProbe()
	defer mine.Release()
	keep(t, bob, mine.AddRef())
	back := kept(t, bob)
	if !isSame(t, back, mine) {
		t.Errorf("%v came back as %v", mine, back)
	}
	snapshot := capnp.Client(back).Snapshot()
	defer snapshot.Release()
	if _, ok := server.IsServer(snapshot.Brand()); !ok {
		t.Error("IsServer() = false for an object of this vat")
	}
}

// TestClientOrder calls an object of the vat that comes back in results: before, while and after the results arrive. Earlier
// calls go through the peer or the loop. Later calls may go straight to the object.
func TestClientOrder(t *testing.T) {
	w := newWorld(t)
	atBob, service := newProbe()
	defer atBob.release()
	w.vat("plain:bob", capnp.Client(service))
	alice := w.vat("plain:alice", capnp.Client{})
	bob := testapi.Probe(alice.reach("plain:bob"))
	defer bob.Release()
	mine, client := newProbe()
	defer client.Release()
	keep(t, bob, client.AddRef())

	// Others keep the loop busy, so that calls wait in its queue.
	ctx, cancel := context.WithCancel(t.Context())
	var others sync.WaitGroup
	defer others.Wait()
	defer cancel()
	for range 4 {
		others.Go(func() {
			for ctx.Err() == nil {
				answer, release := bob.Echo(ctx, nil)
				_, _ = answer.Struct() // fails at the end
				release()
			}
		})
	}

	const calls = 6
	for run := range 1000 {
		answer, release := bob.Kept(t.Context(), nil)
		p := answer.Probe()
		if run%2 == 0 {
			<-answer.Done()
		}
		var releases []capnp.ReleaseFunc
		for n := range uint32(calls) {
			_, r := p.Note(t.Context(), func(p testapi.Probe_note_Params) error { p.SetN(n); return nil })
			releases = append(releases, r)
			if n == calls/2 && run%4 == 1 {
				<-answer.Done()
			}
		}
		for n := range uint32(calls) {
			if got := <-mine.notes; got != n {
				t.Fatalf("run %d: call %d came in place of call %d", run, got, n)
			}
		}
		for _, r := range append(releases, release) {
			r()
		}
	}
}

// TestPromiseResolve waits for a promise of the vat. Then its client is the same as the object's.
func TestPromiseResolve(t *testing.T) {
	capnpbugs.SkipIfOff(t)
	alice := newWorld(t).vat("plain:alice", capnp.Client{})
	c, promise := alice.newPromise()
	defer c.Release()
	snapshot := c.Snapshot()
	defer snapshot.Release()
	if !snapshot.IsPromise() || snapshot.IsResolved() {
		t.Error("a new promise is resolved")
	}
	_, mine := newProbe()
	defer mine.Release()
	promise.Fulfill(capnp.Client(mine.AddRef()))
	if !isSame(t, testapi.Probe(c), mine) {
		t.Errorf("%v was resolved to %v, and differs", c, mine)
	}
}

// TestResolveAfterRelease waits for a promise from results that are released before the promise resolves.
func TestResolveAfterRelease(t *testing.T) {
	w := newWorld(t)
	atBob, service := newProbe()
	defer atBob.release()
	bob := w.vat("plain:bob", capnp.Client(service))
	c, promise := bob.newPromise()
	atBob.held = testapi.Probe(c)
	remote := testapi.Probe(w.vat("plain:alice", capnp.Client{}).reach("plain:bob"))
	defer remote.Release()

	answer, release := remote.Kept(t.Context(), nil)
	p := answer.Probe().AddRef()
	defer p.Release()
	<-answer.Done()
	release()
	echo(t, remote, "so the release was handled")
	_, ofBob := newProbe()
	promise.Fulfill(capnp.Client(ofBob))
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if err := p.Resolve(ctx); err != nil {
		t.Errorf("Resolve() = %v", err)
	}
}

// TestResolveToThirdVat waits for the bootstrap capability of a vat that offers a capability of a third vat.
func TestResolveToThirdVat(t *testing.T) {
	w := newWorld(t)
	_, ofCarol := newProbe()
	w.vat("plain:carol", capnp.Client(ofCarol))
	bob := w.vat("plain:bob", capnp.Client{})
	front := bob.reach("plain:carol")
	defer front.Release()
	bob.bootstrap = bob.Find(front)

	alice := w.vat("plain:alice", capnp.Client{})
	a, b := testapi.Probe(alice.reach("plain:bob")), testapi.Probe(alice.reach("plain:carol"))
	defer a.Release()
	defer b.Release()
	if err := b.Resolve(t.Context()); err != nil {
		t.Fatalf("Resolve() = %v", err)
	}
	if !isSame(t, a, b) {
		t.Errorf("%v and %v are one object of carol, and differ", a, b)
	}
	echo(t, a, "one")
}

// TestContactTwice gets a capability of a third vat again after calling it.
func TestContactTwice(t *testing.T) {
	w := newWorld(t)
	_, ofCarol := newProbe()
	w.vat("plain:carol", capnp.Client(ofCarol))
	_, ofBob := newProbe()
	bob := w.vat("plain:bob", capnp.Client(ofBob))
	local := ofBob.AddRef()
	defer local.Release()
	keep(t, local, testapi.Probe(bob.reach("plain:carol")))
	alice := w.vat("plain:alice", capnp.Client{})
	remote := testapi.Probe(alice.reach("plain:bob"))
	defer remote.Release()
	for range 3 {
		p := kept(t, remote)
		note(t, p, 1)
		_ = kept(t, remote)
		echo(t, p, "two")
	}
}

// A stubborn hook blocks when it is released, until the end of the test.
type stubborn struct {
	capnp.ClientHook
	released, end chan struct{}
}

func (s *stubborn) Brand() capnp.Brand { return capnp.Brand{Value: s} }

func (s *stubborn) Shutdown() {
	close(s.released)
	<-s.end
}

// TestHookBlocksWhenReleased releases a hook that blocks. The vat must go on meanwhile.
func TestHookBlocksWhenReleased(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, tt := range []struct {
		name    string
		release func(mine, bob testapi.Probe, atBob *probe) // takes ownership of mine
	}{
		{"by a peer", func(mine, bob testapi.Probe, atBob *probe) {
			keep(t, bob, mine)
			atBob.release()
		}},
		{"with a call that is not made", func(mine, bob testapi.Probe, _ *probe) {
			_, release := bob.Keep(canceled, func(p testapi.Reference) error { return p.SetProbe(mine) })
			release()
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			atBob, service := newProbe()
			w.vat("plain:bob", capnp.Client(service))
			bob := testapi.Probe(w.vat("plain:alice", capnp.Client{}).reach("plain:bob"))
			defer bob.Release()
			s := &stubborn{released: make(chan struct{}), end: make(chan struct{})}
			defer close(s.end)
			tt.release(testapi.Probe(capnp.NewClient(s)), bob, atBob)
			<-s.released
			echo(t, bob, "one")
		})
	}
}

// TestForeignPromiseResolvesAfterSnapshot checks that isForeign stays true when a go-capnp promise resolves to another one.
// awaitForeign relies on that to keep waiting. Otherwise later calls could overtake a tail call.
func TestForeignPromiseResolvesAfterSnapshot(t *testing.T) {
	v := newWorld(t).vat("alice", capnp.Client{})
	first, toFirst := capnp.NewPromisedClient(new(capnp.ClientSnapshot))
	defer first.Release()
	second, _ := capnp.NewPromisedClient(new(capnp.ClientSnapshot))
	defer second.Release()
	s := first.Snapshot()
	defer s.Release()
	if toFirst.Fulfill(second); !v.isForeign(s) {
		t.Error("isForeign() = false for a promise that has resolved to another one")
	}
}
