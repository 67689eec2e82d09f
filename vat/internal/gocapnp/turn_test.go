package gocapnp

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/driver"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A faulty destination panics in the chosen methods, like a bug in the runtime.
type faulty struct{ inPut, inHold, inRelease bool }

func (f *faulty) Put(graph.Message)       { f.panicIf(f.inPut) }
func (f *faulty) Hold() graph.Destination { f.panicIf(f.inHold); return f }
func (f *faulty) Release()                { f.panicIf(f.inRelease) }

func (f *faulty) panicIf(is bool) {
	if is {
		panic("on purpose")
	}
}

// faultyObject panics when it gets a call.
type faultyObject struct{}

func (faultyObject) Deliver(*session.Call) turns.Task  { panic("on purpose") }
func (faultyObject) Unused(*session.Object) turns.Task { return nil }

// object returns a client for an object that h runs.
func (x *testVat) object(h driver.Host) (c capnp.Client) {
	x.Loop.Run(func() { c = x.Client(x.Core.NewObject(h)) })
	return c
}

// TestTurnPanics makes the turns of all kinds of events panic. The call of the event fails, and all others go on.
func TestTurnPanics(t *testing.T) {
	pass := func(p testapi.Probe, c capnp.Client) error {
		answer, release := p.Keep(t.Context(), func(p testapi.Reference) error { return p.SetProbe(testapi.Probe(c)) })
		defer release()
		_, err := answer.Struct()
		return err
	}
	for _, tt := range []struct {
		name string
		call func(v *testVat, good testapi.Probe) error
	}{
		{"call", func(v *testVat, _ testapi.Probe) error {
			c := v.newClient(&faulty{inPut: true})
			defer c.Release()
			return pass(testapi.Probe(c), capnp.Client{})
		}},
		{"parameters", func(v *testVat, good testapi.Probe) error { return pass(good, v.newClient(&faulty{inHold: true})) }},
		{"results", func(v *testVat, good testapi.Probe) error {
			p, c := newProbe()
			p.held = testapi.Probe(v.newClient(&faulty{inHold: true}))
			mine := v.through(capnp.Client(c))
			c.Release()
			defer mine.Release()
			answer, release := testapi.Probe(mine).Kept(t.Context(), nil)
			defer release()
			_, err := answer.Struct()
			return err
		}},
		{"promise", func(v *testVat, _ testapi.Probe) error {
			c, p := v.newPromise()
			defer c.Release()
			p.Fulfill(v.newClient(&faulty{inHold: true}))
			return pass(testapi.Probe(c), capnp.Client{})
		}},
		{"delivery", func(v *testVat, _ testapi.Probe) error {
			c := v.object(faultyObject{})
			defer c.Release()
			return pass(testapi.Probe(c), capnp.Client{})
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newWorld(t)
			_, offer := newProbe()
			v := w.vat("alice", capnp.Client(offer))
			v.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
			good := testapi.Probe(v.through(capnp.Client(offer)))
			defer good.Release()
			v.newClient(&faulty{inRelease: true}).Release()
			if err := tt.call(v, good); err == nil || !strings.Contains(err.Error(), "internal error: on purpose") {
				t.Errorf("the call returns %v, want the panic", err)
			}
			if err := pass(good, capnp.Client{}); err != nil {
				t.Errorf("a call on another object returns %v", err)
			}
		})
	}
}

// A faultyHolder never answers its calls, and panics when it is asked why they wait.
type faultyHolder struct{}

func (faultyHolder) Deliver(*session.Call) turns.Task   { return nil }
func (faultyHolder) Unused(*session.Object) turns.Task  { return nil }
func (h faultyHolder) About() (own any, m capnp.Method) { return h, m }
func (faultyHolder) Waits() error                       { panic("on purpose") }

// TestContextEndsDespitePanic ends the context of two calls. Their callers get an error, although asking why the calls
// wait panics.
func TestContextEndsDespitePanic(t *testing.T) {
	w := newWorld(t)
	_, offer := newProbe()
	v := w.vat("alice", capnp.Client(offer))
	v.Logger = slog.New(slog.DiscardHandler)
	c := v.object(faultyHolder{})
	defer c.Release()
	ctx, cancel := context.WithCancel(t.Context())
	var answers []testapi.Nothing_Future
	for range 2 {
		answer, release := testapi.Probe(c).Note(ctx, nil)
		defer release()
		answers = append(answers, answer)
	}
	cancel()
	for i, answer := range answers {
		if _, err := answer.Struct(); err == nil || !strings.Contains(err.Error(), context.Canceled.Error()) {
			t.Errorf("call %d returns %v, want %v", i, err, context.Canceled)
		}
	}
}
