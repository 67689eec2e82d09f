package api

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// A tail answers its calls with tail calls to another object.
type tail struct {
	testapi.Probe_Server
	to testapi.Probe // owned
}

func (x tail) Shutdown() { x.to.Release() }

func (x tail) Kept(ctx context.Context, call testapi.Probe_kept) error {
	return vat.TailCall(ctx, call, x.to, testapi.Probe.Kept, nil)
}

func (x tail) Note(ctx context.Context, call testapi.Probe_note) error {
	n := call.Args().N()
	return vat.TailCall(ctx, call, x.to, testapi.Probe.Note, func(p testapi.Probe_note_Params) error {
		if n == 0 {
			return errors.New("nothing to note")
		}
		p.SetN(n)
		return nil
	})
}

func (x tail) Wait(ctx context.Context, call testapi.Probe_wait) error {
	return vat.TailCall(ctx, call, x.to, testapi.Probe.Wait, nil)
}

// spawnTail spawns a tail in m that calls to. It takes ownership of to.
func (m *member) spawnTail(to testapi.Probe) testapi.Probe {
	m.world.Helper()
	c, err := vat.Spawn[testapi.Probe](m.Vat, testapi.Probe_Methods, func() testapi.Probe_Server { return tail{to: to} })
	if err != nil {
		m.world.Fatal(err)
	}
	return c
}

// TestTailCalls makes calls that pass through two tail calls. The first object is made by Spawn.
// The second one is too, or is made by go-capnp alone.
func TestTailCalls(t *testing.T) {
	for _, tt := range []struct {
		name, caller string
		isSpawned    bool
	}{
		{"local", "bob", true},
		{"remote", "alice", true},
		{"local, by go-capnp", "bob", false},
		{"remote, by go-capnp", "alice", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				bob := w.at("bob")
				end, last := newProbe()
				defer last.Release()
				var second testapi.Probe
				if tt.isSpawned {
					second = bob.spawnTail(last.AddRef())
				} else {
					second = testapi.Probe_ServerToClient(tail{to: last.AddRef()})
				}
				c := bob.spawnTail(second)
				defer c.Release()
				if tt.caller != "bob" {
					bob.object.keep(c.AddRef())
					kept, release := w.at(tt.caller).reach("bob").Kept(w.Context(), nil)
					defer release()
					c = kept.Probe()
				}

				if err := note(w.Context(), c, 1); err != nil {
					w.Errorf("Note() = %v", err)
				}
				w.wantError("Note() whose parameters fail", note(w.Context(), c, 0), exc.Failed, "nothing to note")
				other, client := newProbe()
				end.keep(client)
				kept, release := c.Kept(w.Context(), nil)
				if err := note(w.Context(), kept.Probe(), 1); err != nil {
					w.Errorf("Note() of the result = %v", err)
				}
				release()
				other.wantNotes(w, 1)
				end.wantNotes(w, 1)

				ctx, cancel := context.WithCancel(w.Context())
				_, release = c.Wait(ctx, nil)
				defer release()
				receive(w, "call of Wait", end.waiting)
				cancel()
				if err := receive(w, "end of Wait", end.waited); !errors.Is(err, context.Canceled) {
					w.Errorf("Wait() at the end of the tail calls = %v, want %v", err, context.Canceled)
				}
				end.keep(testapi.Probe{})
			}, "alice", "bob")
		})
	}
}

// TestTailCallOnForeignPromise makes tail calls to a promise of capnp.NewLocalPromise, before and
// after it resolves.
func TestTailCallOnForeignPromise(t *testing.T) {
	inWorld(t, func(w *world) {
		end, client := newProbe()
		to, resolver := capnp.NewLocalPromise[testapi.Probe]()
		c := w.at("alice").spawnTail(to)
		first, release := c.Note(w.Context(), ofNote(1))
		defer release()
		synctest.Wait()
		resolver.Fulfill(client)
		if err := note(w.Context(), c, 2); err != nil {
			w.Errorf("Note(2) = %v", err)
		}
		if _, err := first.Struct(); err != nil {
			w.Errorf("Note(1) = %v", err)
		}
		end.wantNotes(w, 2)
		c.Release()
		receive(w, "shutdown of the target", end.shut)
	}, "alice")
}

// A borrower calls an object directly, without a vat in between, with the context of its own
// method.
type borrower struct{ tail }

func (b borrower) Kept(ctx context.Context, call testapi.Probe_kept) error {
	answer, release := b.to.Kept(ctx, nil)
	defer release()
	got, err := answer.Struct()
	if err != nil {
		return err
	}
	return giveBack(call, got.Probe().AddRef())
}

// TestTailCallWithBorrowedContext makes a tail call in a method that a borrower has called, with
// the borrower's context. The tail call must answer this method, and not the borrower's.
func TestTailCallWithBorrowedContext(t *testing.T) {
	inWorld(t, func(w *world) {
		end, client := newProbe()
		defer client.Release()
		target, kept := newProbe()
		end.keep(kept)
		inner := testapi.Probe_ServerToClient(tail{to: client.AddRef()})
		c, err := vat.Spawn[testapi.Probe](w.at("alice").Vat, testapi.Probe_Methods,
			func() testapi.Probe_Server { return borrower{tail{to: inner}} })
		if err != nil {
			w.Fatal(err)
		}
		defer c.Release()
		answer, release := c.Kept(w.Context(), nil)
		defer release()
		if err := note(w.Context(), answer.Probe(), 1); err != nil {
			w.Errorf("Note() = %v", err)
		}
		target.wantNotes(w, 1)
	}, "alice")
}

// An endless object waits until its caller gives up.
type endless struct{ testapi.Probe_Server }

func (endless) Wait(ctx context.Context, _ testapi.Probe_wait) error {
	<-ctx.Done()
	return ctx.Err()
}

// A half makes tail calls for one of its methods.
type half struct{ tail }

func (half) Note(context.Context, testapi.Probe_note) error { return nil }

// TestTailCallWithoutVat makes a tail call in a method that go-capnp has called without a vat. The object runs its next call meanwhile.
func TestTailCallWithoutVat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testapi.Probe_ServerToClient(half{tail{to: testapi.Probe_ServerToClient(endless{})}})
		defer c.Release()
		ctx, giveUp := context.WithCancel(t.Context())
		_, release := c.Wait(ctx, nil)
		defer release()
		defer giveUp()
		if err := note(t.Context(), c, 1); err != nil {
			t.Errorf("Note() = %v", err)
		}
	})
}

// A leaver ends its method with a tail call, and leaves a goroutine behind that waits for the end of its
// context.
type leaver struct {
	tail
	ended chan error
}

func (x leaver) Note(ctx context.Context, call testapi.Probe_note) error {
	context.AfterFunc(ctx, func() { x.ended <- ctx.Err() })
	return x.tail.Note(ctx, call)
}

// TestTailCallEndsContext ends a method with a tail call. The context of the method ends, as after any
// other method.
func TestTailCallEndsContext(t *testing.T) {
	inWorld(t, func(w *world) {
		bob, ended := w.at("bob"), make(chan error, 1)
		c, err := vat.Spawn[testapi.Probe](bob.Vat, testapi.Probe_Methods, func() testapi.Probe_Server {
			return leaver{tail{to: bob.local.AddRef()}, ended}
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Release()
		if err := note(w.Context(), c, 1); err != nil {
			t.Errorf("Note() = %v, want nil", err)
		}
		if err := receive(w, "end of the context", ended); !errors.Is(err, context.Canceled) {
			t.Errorf("the context has ended with %v, want %v", err, context.Canceled)
		}
	}, "bob")
}
