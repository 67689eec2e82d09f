package gocapnp

import (
	"context"
	"errors"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A stuckHook is a client of another library that takes no call before goOn is closed.
type stuckHook struct{ goOn chan struct{} }

var errLate = errors.New("taken too late")

func (h *stuckHook) Send(_ context.Context, s capnp.Send) (*capnp.Answer, capnp.ReleaseFunc) {
	return capnp.ErrorAnswer(s.Method, errLate), func() {}
}

func (h *stuckHook) Recv(_ context.Context, r capnp.Recv) capnp.PipelineCaller {
	<-h.goOn
	r.Reject(errLate)
	return nil
}

func (h *stuckHook) Brand() capnp.Brand { return capnp.Brand{Value: h} }
func (h *stuckHook) Shutdown()          {}
func (h *stuckHook) String() string     { return "stuckHook" }

// TestWaitingCallsBounded makes more and more calls while none is taken. Calls beyond a limit fail at once.
func TestWaitingCallsBounded(t *testing.T) {
	for _, tt := range []struct {
		limit     string
		questions int // 0 for the default
		stuck     func(v *testVat, goOn chan struct{}) capnp.Client
	}{
		{"Questions", 100, func(v *testVat, goOn chan struct{}) capnp.Client {
			_, c := newProbe()
			remote := v.through(capnp.Client(c))
			c.Release()
			v.Loop.Post(turns.Func(func() { <-goOn }))
			return remote
		}},
		{"Pipelined", 0, func(v *testVat, goOn chan struct{}) capnp.Client {
			hook := capnp.NewClient(&stuckHook{goOn})
			defer hook.Release()
			return v.through(hook)
		}},
	} {
		t.Run(tt.limit, func(t *testing.T) {
			_, offer := newProbe()
			w := newWorld(t)
			w.limits.Questions = tt.questions
			v, goOn := w.vat("alice", capnp.Client(offer)), make(chan struct{})
			c := testapi.Probe(tt.stuck(v, goOn))
			defer c.Release()
			var calls []testapi.Nothing_Future
			for range 1 << 13 {
				answer, release := c.Note(t.Context(), nil)
				defer release()
				calls = append(calls, answer)
			}
			if _, err := calls[len(calls)-1].Struct(); exc.TypeOf(err) != exc.Overloaded || !strings.Contains(err.Error(), "Limits."+tt.limit+" allows") {
				t.Errorf("the last call fails with %v, want overloaded", err)
			}
			close(goOn)
			if _, err := calls[0].Struct(); exc.TypeOf(err) == exc.Overloaded {
				t.Errorf("the first call fails with %v", err)
			}
		})
	}
}

// TestHookOutlastsDeadline ends the context of a call that a hook has not taken. The caller gets the error of the context.
func TestHookOutlastsDeadline(t *testing.T) {
	_, offer := newProbe()
	v, stuck := newWorld(t).vat("alice", capnp.Client(offer)), &stuckHook{make(chan struct{})}
	defer close(stuck.goOn)
	hook := capnp.NewClient(stuck)
	defer hook.Release()
	c := testapi.Probe(v.through(hook))
	defer c.Release()
	ctx, cancel := context.WithCancel(t.Context())
	answer, release := c.Note(ctx, nil)
	defer release()
	cancel()
	if _, err := answer.Struct(); !errors.Is(err, context.Canceled) {
		t.Errorf("Note() = %v, want %v", err, context.Canceled)
	}
}
