package api

import (
	"context"
	"errors"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// A blockingHook is a capnp.ClientHook and a capnp.Returner written by a user. Its methods Shutdown
// and Return block until the test ends.
type blockingHook struct{ entered, goOn chan struct{} }

func (s *blockingHook) block() {
	close(s.entered)
	<-s.goOn
}

var errNotMeant = errors.New("not meant to be called")

func (s *blockingHook) Send(_ context.Context, c capnp.Send) (*capnp.Answer, capnp.ReleaseFunc) {
	return capnp.ErrorAnswer(c.Method, errNotMeant), func() {}
}

func (s *blockingHook) Recv(_ context.Context, r capnp.Recv) capnp.PipelineCaller {
	r.Reject(errNotMeant)
	return nil
}

func (s *blockingHook) Brand() capnp.Brand { return capnp.Brand{Value: s} }
func (s *blockingHook) String() string     { return "blockingHook" }
func (s *blockingHook) Shutdown()          { s.block() }

func (s *blockingHook) AllocResults(size capnp.ObjectSize) (capnp.Struct, error) {
	_, seg := capnp.NewSingleSegmentMessage(nil)
	return capnp.NewRootStruct(seg, size)
}
func (s *blockingHook) PrepareReturn(error) {}
func (s *blockingHook) Return()             { s.block() }
func (s *blockingHook) ReleaseResults()     {}

// A failing object sets its results, and then returns an error.
type failing struct {
	testapi.Probe_Server
	results testapi.Probe // owned
}

func (f *failing) Kept(_ context.Context, call testapi.Probe_kept) error {
	r, err := call.AllocResults()
	if err != nil {
		return err
	}
	return errors.Join(r.SetProbe(f.results), errNotMeant)
}

// TestBlockedHook lets a vat call user code that blocks. Other calls continue.
func TestBlockedHook(t *testing.T) {
	for _, tt := range []struct {
		name  string
		begin func(w *world, bob testapi.Probe, s *blockingHook)
	}{
		{"a peer releases it", func(w *world, bob testapi.Probe, s *blockingHook) {
			c := testapi.Probe(capnp.NewClient(s))
			if err := keep(w.Context(), bob, c); err != nil {
				w.Error(err)
			}
			c.Release()
			w.at("bob").object.keep(testapi.Probe{})
		}},
		{"its call is released", func(w *world, _ testapi.Probe, s *blockingHook) {
			alice := w.at("alice")
			alice.object.keep(testapi.Probe(capnp.NewClient(s)))
			kept, release := w.at("bob").connected("alice").Kept(w.Context(), nil)
			if _, err := kept.Struct(); err != nil {
				w.Error(err)
			}
			go alice.object.keep(testapi.Probe{})
			release()
		}},
		{"a method fails that has returned it", func(w *world, bob testapi.Probe, s *blockingHook) {
			w.at("bob").object.keep(testapi.Probe_ServerToClient(&failing{results: testapi.Probe(capnp.NewClient(s))}))
			kept, release := bob.Kept(w.Context(), nil)
			defer release()
			answer, end := kept.Probe().Kept(w.Context(), nil)
			defer end()
			done := make(chan error, 1)
			go func() {
				_, err := answer.Struct()
				done <- err
			}()
			w.wantError("Kept()", receive(w, "end of the method", done), exc.Failed, errNotMeant.Error())
		}},
		{"a call returns to it", func(_ *world, bob testapi.Probe, s *blockingHook) {
			capnp.Client(bob).RecvCall(context.Background(), capnp.Recv{
				Method:      capnp.Method{InterfaceID: testapi.Probe_TypeID, MethodID: 99},
				ReleaseArgs: func() {},
				Returner:    s,
			})
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				alice := w.at("alice")
				bob, carol := alice.connected("bob"), alice.connected("carol")
				s := &blockingHook{make(chan struct{}), make(chan struct{})}
				defer close(s.goOn)
				tt.begin(w, bob, s)
				receive(w, "call of the hook", s.entered)
				for _, p := range []testapi.Probe{bob, carol} {
					done := make(chan error, 1)
					go func() { done <- note(context.Background(), p, 1) }()
					if err := receive(w, "end of another call", done); err != nil {
						w.Errorf("Note() = %v", err)
					}
				}
			}, "alice", "bob", "carol")
		})
	}
}
