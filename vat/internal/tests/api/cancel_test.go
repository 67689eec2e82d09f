package api

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/oldpeer"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// TestDeadline makes calls that get no answer before their deadline. They end at the deadline,
// whatever they wait for, and their errors wrap the error of the context and its cause.
func TestDeadline(t *testing.T) {
	for _, tt := range []struct {
		name string
		at   func(w *world) testapi.Probe // borrowed
	}{
		{"running", func(w *world) testapi.Probe { return w.at("alice").connected("bob") }},
		{"on its way", func(w *world) testapi.Probe {
			p := w.at("alice").connected("bob")
			w.link("alice", "bob").Hold()
			return p
		}},
		{"without a session", func(w *world) testapi.Probe {
			w.link("alice", "bob").Hold()
			return w.at("alice").reach("bob")
		}},
		{"on a promise", func(w *world) testapi.Probe {
			alice := w.at("alice")
			p, resolver := vat.NewPromise[testapi.Probe](alice.Vat)
			alice.reached = append(alice.reached, p)
			w.Cleanup(func() { resolver.Reject(errors.New("never needed")) })
			return p
		}},
		{"on a promise of a peer", func(w *world) testapi.Probe {
			p, resolver := vat.NewPromise[testapi.Probe](w.at("bob").Vat)
			w.at("bob").object.keep(p)
			w.Cleanup(func() { resolver.Reject(errors.New("never needed")) })
			kept, release := w.at("alice").connected("bob").Kept(w.Context(), nil)
			w.Cleanup(release)
			return kept.Probe()
		}},
		{"on another call", func(w *world) testapi.Probe {
			first, release := w.at("alice").connected("bob").Wait(w.Context(), nil)
			w.Cleanup(release)
			return first.Probe()
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				p := tt.at(w)
				cause := errors.New("busy")
				for _, cause := range []error{nil, cause} {
					ctx, cancel := context.WithTimeoutCause(w.Context(), time.Second, cause)
					defer cancel()
					began := time.Now()
					answer, release := p.Wait(ctx, nil)
					_, err := answer.Struct()
					release()
					if !errors.Is(err, context.DeadlineExceeded) || cause != nil && !errors.Is(err, cause) {
						w.Errorf("Wait() with the cause %v = %v", cause, err)
					}
					if took := time.Since(began); took != time.Second {
						w.Errorf("Wait() took %v, want the second that its context had", took)
					}
				}
				w.link("alice", "bob").Free()
			}, "alice", "bob")
		})
	}
}

// A blocker is an object whose method Keep ignores its context, and returns when the test says so.
type blocker struct{ *probe }

func (b blocker) Keep(context.Context, testapi.Probe_keep) error {
	b.waiting <- struct{}{}
	<-b.goOn
	return nil
}

func (blocker) Shutdown() {}

// TestCanceledBehindCall cancels calls that wait for a busy object. These calls never reach the
// object, and their parameters are released. Meanwhile, other objects answer.
func TestCanceledBehindCall(t *testing.T) {
	inWorld(t, func(w *world) {
		alice, bob := w.at("alice"), w.at("bob")
		p, unused := newProbe()
		defer unused.Release()
		local, err := vat.Spawn[testapi.Probe](bob.Vat, testapi.Probe_Methods, func() testapi.Probe_Server { return blocker{p} })
		if err != nil {
			w.Fatal(err)
		}
		bob.object.keep(local.AddRef())
		defer local.Release()
		kept, release := alice.reach("bob").Kept(w.Context(), nil)
		defer release()
		first, release := local.Keep(w.Context(), nil)
		defer release()
		receive(w, "call of Keep", p.waiting)

		ctx, cancel := context.WithCancel(w.Context())
		type waiting struct {
			given  *probe
			answer testapi.Nothing_Future
		}
		var calls []waiting
		for _, x := range []testapi.Probe{local, kept.Probe()} {
			given, client := newProbe()
			answer, release := x.Keep(ctx, func(p testapi.Reference) error { return p.SetProbe(client) })
			defer release()
			_, release = x.Note(ctx, ofNote(1))
			defer release()
			calls = append(calls, waiting{given, answer})
		}
		synctest.Wait()
		if err := note(w.Context(), alice.reach("bob"), 1); err != nil {
			w.Errorf("Note() of another object = %v", err)
		}
		cancel()
		for i, call := range calls {
			if _, err := call.answer.Struct(); !errors.Is(err, context.Canceled) {
				w.Errorf("Keep() %d = %v, want %v", i, err, context.Canceled)
			}
		}
		synctest.Wait() // until bob has learned that the calls are canceled
		p.goOn <- struct{}{}
		if _, err := first.Struct(); err != nil {
			w.Errorf("Keep() that ran = %v", err)
		}
		for _, call := range calls {
			receive(w, "shutdown of a parameter", call.given.shut)
		}
		if notes := p.noted(); len(notes) > 0 || len(p.waiting) > 0 {
			w.Errorf("%d canceled calls were made, and %d more", len(notes), len(p.waiting))
		}
	}, "alice", "bob")
}

// TestForgottenBehindCall cancels calls that wait for a busy object, as a peer built with an old
// version of the C++ library does. They still reach the object, and their methods see that they are
// canceled.
func TestForgottenBehindCall(t *testing.T) {
	inWorld(t, func(w *world) {
		old := func(c transport.Conn) transport.Conn { return oldpeer.Conn{Conn: c} }
		alice, bob := w.start("alice", func(_ *vat.Config, n *transport.Config) { n.Wrap = old }), w.at("bob")
		p, unused := newProbe()
		defer unused.Release()
		local, err := vat.Spawn[testapi.Probe](bob.Vat, testapi.Probe_Methods, func() testapi.Probe_Server { return blocker{p} })
		if err != nil {
			w.Fatal(err)
		}
		bob.object.keep(local)
		kept, release := alice.reach("bob").Kept(w.Context(), nil)
		defer release()
		first, release := local.Keep(w.Context(), nil)
		defer release()
		receive(w, "call of Keep", p.waiting)

		busy := kept.Probe()
		_, releaseNote := busy.Note(w.Context(), ofNote(1))
		_, releaseWait := busy.Wait(w.Context(), nil)
		synctest.Wait()
		releaseNote()
		releaseWait()
		synctest.Wait()
		p.goOn <- struct{}{}
		if _, err := first.Struct(); err != nil {
			w.Errorf("Keep() that ran = %v", err)
		}
		if err := receive(w, "end of Wait", p.waited); !errors.Is(err, context.Canceled) {
			w.Errorf("the context of Wait has ended with %v, want %v", err, context.Canceled)
		}
		p.wantNotes(w, 1)
	}, "bob")
}

// TestReleaseCancels checks that a call is canceled when it is released. If another call was
// pipelined on its results, the first call continues until the second is released, too.
func TestReleaseCancels(t *testing.T) {
	inWorld(t, func(w *world) {
		p, bob := w.at("bob").object, w.at("alice").connected("bob")
		wait := func() (testapi.Reference_Future, capnp.ReleaseFunc) {
			answer, release := bob.Wait(w.Context(), nil)
			receive(w, "call of Wait", p.waiting)
			return answer, release
		}
		wantCanceled := func(what string) {
			w.Helper()
			if err := receive(w, "end of Wait", p.waited); !errors.Is(err, context.Canceled) {
				w.Errorf("the method has ended with %v after %s was released, want %v", err, what, context.Canceled)
			}
		}
		_, release := wait()
		release()
		release() // changes nothing
		wantCanceled("the call")

		answer, release := wait()
		_, releaseNote := answer.Probe().Note(w.Context(), ofNote(1))
		release()
		synctest.Wait()
		if len(p.waited) > 0 {
			w.Errorf("the method has ended with %v, though another call needs its results", <-p.waited)
		}
		releaseNote()
		wantCanceled("the last call on its results")
	}, "alice", "bob")
}

// A selfCaller calls itself without call.Go, and so waits for ever.
type selfCaller struct {
	*probe
	self *testapi.Probe // borrowed
}

func (selfCaller) Shutdown() {}

func (c selfCaller) Keep(ctx context.Context, _ testapi.Probe_keep) error {
	c.waiting <- struct{}{}
	return note(ctx, *c.self, 1)
}

// TestCanceledDeadlock cancels a call whose method waits for its own object. Then the object serves
// other calls.
func TestCanceledDeadlock(t *testing.T) {
	inWorld(t, func(w *world) {
		p, unused := newProbe()
		unused.Release()
		self := new(testapi.Probe)
		c, err := vat.Spawn[testapi.Probe](w.at("alice").Vat, testapi.Probe_Methods, func() testapi.Probe_Server { return selfCaller{p, self} })
		if err != nil {
			w.Fatal(err)
		}
		defer c.Release()
		*self = c
		ctx, cancel := context.WithCancel(w.Context())
		answer, release := c.Keep(ctx, nil)
		defer release()
		receive(w, "call of Keep", p.waiting)
		cancel()
		if _, err := answer.Struct(); !errors.Is(err, context.Canceled) {
			w.Errorf("Keep() = %v, want %v", err, context.Canceled)
		}
		if err := note(w.Context(), c, 1); err != nil {
			w.Errorf("Note() after it = %v", err)
		}
		p.wantNotes(w, 1)
	}, "alice")
}

// A contextDeriver derives other contexts from the context of its method Wait.
type contextDeriver struct {
	testapi.Probe_Server
	began, ended chan error
}

func (c contextDeriver) Wait(ctx context.Context, _ testapi.Probe_wait) error {
	child, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	context.AfterFunc(ctx, func() { c.ended <- ctx.Err() })
	stop := context.AfterFunc(ctx, func() { c.ended <- errors.New("a stopped function was called") })
	if !stop() {
		c.ended <- errors.New("cannot be stopped")
	}
	c.began <- ctx.Err()
	<-child.Done()
	c.ended <- child.Err()
	return nil
}

// TestMethodContext cancels a call. The context of its method ends, with all contexts that were
// derived from it.
func TestMethodContext(t *testing.T) {
	for _, caller := range []string{"alice", "bob"} {
		t.Run(caller, func(t *testing.T) {
			inWorld(t, func(w *world) {
				s := contextDeriver{began: make(chan error, 1), ended: make(chan error, 4)}
				bob := w.at("bob")
				c, err := vat.Spawn[testapi.Probe](bob.Vat, testapi.Probe_Methods, func() testapi.Probe_Server { return s })
				if err != nil {
					w.Fatal(err)
				}
				defer c.Release()
				bob.object.keep(c.AddRef())
				if caller != "bob" {
					kept, release := w.at(caller).reach("bob").Kept(w.Context(), nil)
					defer release()
					c = kept.Probe()
				}
				ctx, cancel := context.WithCancel(w.Context())
				_, release := c.Wait(ctx, nil)
				defer release()
				if err := receive(w, "call of Wait", s.began); err != nil {
					w.Errorf("the context has ended with %v from the start", err)
				}
				cancel()
				for range 2 {
					if err := receive(w, "end of a context", s.ended); !errors.Is(err, context.Canceled) {
						w.Errorf("a context of the method ends with %v, want %v", err, context.Canceled)
					}
				}
			}, "alice", "bob")
		})
	}
}
