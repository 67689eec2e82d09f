package api

import (
	"context"
	"errors"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/kernel"
)

// An observer reports why the context of its method has ended.
type observer struct {
	*probe
	causes chan error
}

func (observer) Shutdown() {}

func (x observer) Fail(ctx context.Context, call testapi.Probe_fail) error {
	call.Go()
	x.waiting <- struct{}{}
	<-ctx.Done()
	x.causes <- context.Cause(ctx)
	return ctx.Err()
}

// TestCauseOfMethod ends the contexts of methods: their callers cancel, have a deadline, or are lost.
func TestCauseOfMethod(t *testing.T) {
	for _, tt := range []struct {
		name string
		end  func(w *world, cancel func())
		want func(error) bool
	}{
		{"canceled", func(_ *world, cancel func()) { cancel() }, func(err error) bool { return err == context.Canceled }},
		{"deadline", func(*world, func()) {}, func(err error) bool { return err == context.DeadlineExceeded }},
		{"closed", func(w *world, _ func()) { w.at("alice").close() }, isLossOf("alice")},
		{"connection lost", func(w *world, _ func()) { w.link("alice", "bob").Cut() }, isLossOf("alice")},
	} {
		for _, kind := range []string{"of Spawn", "of go-capnp"} {
			t.Run(tt.name+"/"+kind, func(t *testing.T) {
				inWorld(t, func(w *world) {
					bob := w.at("bob")
					object, own := newProbe()
					own.Release()
					x := observer{object, make(chan error, 1)}
					if kind == "of Spawn" {
						var err error
						if own, err = vat.Spawn[testapi.Probe](bob.Vat, testapi.Probe_Methods, func() testapi.Probe_Server { return x }); err != nil {
							w.Fatal(err)
						}
					} else {
						own = testapi.Probe_ServerToClient(x)
					}
					bob.object.keep(own)
					kept, release := w.at("alice").reach("bob").Kept(w.Context(), nil)
					defer release()
					ctx, cancel := context.WithTimeout(w.Context(), time.Hour)
					defer cancel()
					_, release = kept.Probe().Fail(ctx, nil)
					defer release()
					<-object.waiting
					tt.end(w, cancel)
					if cause := <-x.causes; !tt.want(cause) {
						w.Errorf("the context of the method has ended with %v (%T)", cause, cause)
					}
				}, "alice", "bob")
			})
		}
	}
}

func isLossOf(name string) func(error) bool {
	return func(err error) bool {
		lost, ok := vat.LostVat(err)
		return ok && lost == id(name) && exc.IsType(err, exc.Disconnected)
	}
}

// TestLostVat asks which vat was lost, directly and through another vat.
func TestLostVat(t *testing.T) {
	inWorld(t, func(w *world) {
		alice, bob, carol := w.at("alice"), w.at("bob"), w.at("carol")
		direct := alice.connected("carol")
		answer, release := direct.Wait(w.Context(), nil)
		defer release()
		receive(w, "call of Wait", carol.object.waiting)
		atCarol := bob.connected("carol")
		carol.close()
		_, err := answer.Struct()
		for what, err := range map[string]error{
			"a call that was in flight":    err,
			"a later call":                 note(w.Context(), direct, 1),
			"a call that another vat made": callBack(w.Context(), alice.reach("bob"), direct, 1)(),
		} {
			if !isLossOf("carol")(err) {
				w.Errorf("%s returns %v, which does not say that carol is lost", what, err)
			}
		}
		if !isLossOf("nowhere")(note(w.Context(), alice.reach("nowhere"), 1)) {
			w.Error("a call of a vat that cannot be reached does not name it")
		}
		bob.closed = true
		_ = kernel.Of(bob.Vat).Abort()
		if err := note(w.Context(), atCarol, 1); !errors.Is(err, vat.ErrClosed) {
			w.Errorf("Note() of a closed vat = %v", err)
		} else if lost, ok := vat.LostVat(err); ok {
			w.Errorf("a closed vat names another one as lost: %s", lost)
		}
	}, "alice", "bob", "carol")
}
