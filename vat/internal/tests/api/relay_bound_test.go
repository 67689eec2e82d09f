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

var errNoMore = errors.New("no more")

// TestRelayBound ends the context that a relay is bound to. The calls that it forwarded end, even if another relay forwarded them,
// too. A call that reached the same object without the relay continues.
func TestRelayBound(t *testing.T) {
	inWorld(t, func(w *world) {
		alice, bob := w.at("alice"), w.at("bob")
		object, target := alice.spawnProbe()
		defer target.Release()
		second, unbound := vat.NewRelay[testapi.Probe](alice.Vat)
		unbound.Connect(capnp.Client(target.AddRef()))
		defer func() { unbound.Hold().Release() }()
		bound, end := context.WithCancelCause(w.Context())
		p, relay := vat.NewRelayWith[testapi.Probe](alice.Vat, vat.RelayConfig{Context: bound})
		defer p.Release()
		relay.Connect(capnp.Client(second))
		defer func() { relay.Hold().Release() }()
		if err := keep(w.Context(), alice.reach("bob"), p); err != nil {
			w.Fatal(err)
		}
		atBob := bob.object.kept()
		defer bob.object.keep(testapi.Probe{})
		defer atBob.Release()

		other, release := target.Wait(w.Context(), nil)
		defer release()
		own, release := p.Wait(w.Context(), nil)
		defer release()
		his, release := atBob.Wait(w.Context(), nil)
		defer release()
		for range 3 {
			receive(w, "call of Wait", object.waiting)
		}
		end(errNoMore)
		for range 2 {
			if err := receive(w, "end of Wait", object.waited); !errors.Is(err, context.Canceled) {
				w.Errorf("a method ended with %v, want %v", err, context.Canceled)
			}
		}
		for _, answer := range []testapi.Reference_Future{own, his} {
			_, err := answer.Struct()
			w.wantError("Wait() by the relay", err, exc.Failed, errNoMore.Error())
		}
		object.goOn <- struct{}{}
		if _, err := other.Struct(); err != nil {
			w.Errorf("Wait() without the relay = %v", err)
		}
	}, "alice", "bob")
}

// A busy object runs Note until goOn, and ignores the context.
type busy struct {
	testapi.Probe_Server
	begun chan uint32
	goOn  chan struct{}
}

func (b busy) Note(_ context.Context, call testapi.Probe_note) error {
	b.begun <- call.Args().N()
	<-b.goOn
	return nil
}

// TestRelayBoundBusy ends the context while the object runs a method that ignores it, and another call waits. The waiting call fails
// at once and never begins. The running call fails when its method has returned.
func TestRelayBoundBusy(t *testing.T) {
	inWorld(t, func(w *world) {
		alice := w.at("alice")
		b := busy{begun: make(chan uint32, 2), goOn: make(chan struct{})}
		target, err := vat.Spawn[testapi.Probe](alice.Vat, testapi.Probe_Methods, func() testapi.Probe_Server { return b })
		if err != nil {
			w.Fatal(err)
		}
		bound, end := context.WithCancelCause(w.Context())
		p, relay := vat.NewRelayWith[testapi.Probe](alice.Vat, vat.RelayConfig{Context: bound})
		defer p.Release()
		relay.Connect(capnp.Client(target))
		defer func() { relay.Hold().Release() }()
		first, release := p.Note(w.Context(), ofNote(1))
		defer release()
		receive(w, "call of Note", b.begun)
		second, release := p.Note(w.Context(), ofNote(2))
		defer release()
		synctest.Wait()
		end(errNoMore)
		_, err = second.Struct()
		w.wantError("Note() that has waited", err, exc.Failed, errNoMore.Error())
		close(b.goOn)
		_, err = first.Struct()
		w.wantError("Note() that has run", err, exc.Failed, errNoMore.Error())
		synctest.Wait()
		select {
		case n := <-b.begun:
			w.Errorf("Note(%d) has begun after the end", n)
		default:
		}
	}, "alice")
}
