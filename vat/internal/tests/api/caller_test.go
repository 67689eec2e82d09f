package api

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// A callerRecorder records what its methods learn about their callers.
type callerRecorder struct {
	testapi.Probe_Server
	seen chan seen
}

type seen struct {
	metadata map[string]string
	by       vat.CallerInfo
	left     time.Duration // until the deadline; 0 if there is none
}

func (x callerRecorder) Note(ctx context.Context, call testapi.Probe_note) error {
	s := seen{metadata: vat.Metadata(ctx), by: vat.Caller(ctx)}
	if d, ok := ctx.Deadline(); ok {
		s.left = time.Until(d)
	}
	x.seen <- s
	return nil
}

// Wait waits until its context ends.
func (x callerRecorder) Wait(ctx context.Context, call testapi.Probe_wait) error {
	call.Go()
	<-ctx.Done()
	x.seen <- seen{}
	return ctx.Err()
}

// TestCallContext calls an object of carol's with a deadline and metadata, by several routes.
func TestCallContext(t *testing.T) {
	inWorld(t, func(w *world) {
		alice, bob, carol := w.at("alice"), w.at("bob"), w.at("carol")
		x := callerRecorder{seen: make(chan seen, 10)}
		c, err := vat.Spawn[testapi.Probe](carol.Vat, testapi.Probe_Methods, func() testapi.Probe_Server { return x })
		if err != nil {
			w.Fatal(err)
		}
		carol.object.keep(c)
		results, release := bob.connected("carol").Kept(w.Context(), nil)
		defer release()
		ofCarol := results.Probe()
		bob.object.keep(ofCarol.AddRef())
		tail := bob.spawnTail(ofCarol.AddRef())
		defer tail.Release()

		ctx, cancel := context.WithTimeout(vat.WithMetadata(w.Context(), "tenant", "6"), time.Minute)
		defer cancel()
		ctx = vat.WithMetadata(vat.WithMetadata(ctx, "tenant", "7"), "user", "")
		check := func(name string, c testapi.Probe, by string) {
			w.Helper()
			if err := note(ctx, c, 1); err != nil {
				w.Errorf("%s: Note() = %v", name, err)
				return
			}
			got := <-x.seen
			if want := map[string]string{"tenant": "7", "user": ""}; !maps.Equal(got.metadata, want) {
				w.Errorf("%s: Metadata() = %v, want %v", name, got.metadata, want)
			}
			by, via, isPassedOn := strings.Cut(by, " via ")
			want := vat.CallerInfo{ID: id(by), Name: by}
			if isPassedOn {
				want.Via = id(via)
			}
			if got.by != want {
				w.Errorf("%s: Caller() = %+v, want %+v", name, got.by, want)
			}
			if got.left != time.Minute {
				w.Errorf("%s: the deadline is in %v, want that of the caller", name, got.left)
			}
		}
		bobOfAlice, link := alice.connected("bob"), w.link("alice", "bob")
		link.Hold() // so alice sends the call before she learns that the result is at carol
		atBob, release := bobOfAlice.Kept(w.Context(), nil)
		defer release()
		passedOn := atBob.Probe()
		go func() {
			synctest.Wait()
			link.Free()
		}()
		check("pipelined and passed on", passedOn, "alice via bob")
		if err := passedOn.Resolve(w.Context()); err != nil {
			w.Fatal(err)
		}
		check("after the handoff", passedOn, "alice")
		check("by a tail call", tail, "bob")
		live, relay := vat.NewRelay[testapi.Probe](alice.Vat)
		defer live.Release()
		relay.Connect(capnp.Client(passedOn.AddRef()))
		check("by a relay", live, "alice")
		relay.Hold().Release()

		if err := note(w.Context(), passedOn, 1); err != nil {
			w.Error(err)
		}
		if got := <-x.seen; len(got.metadata) != 0 || got.left != 0 {
			w.Errorf("a call without a deadline and metadata has %+v", got)
		}
		err = note(vat.WithMetadata(ctx, "much", strings.Repeat("x", 8<<10)), passedOn, 1)
		w.wantError("Note() with too much metadata", err, exc.Failed, "too much metadata")
	}, "alice", "bob", "carol")
}

// TestDeadlineWithoutCaller checks that the context of a method ends at the caller's deadline, even
// if the caller's messages no longer arrive.
func TestDeadlineWithoutCaller(t *testing.T) {
	inWorld(t, func(w *world) {
		x := callerRecorder{seen: make(chan seen, 1)}
		w.at("bob").object.keep(testapi.Probe_ServerToClient(x))
		kept, release := w.at("alice").connected("bob").Kept(w.Context(), nil)
		defer release()
		if _, err := kept.Struct(); err != nil {
			w.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(w.Context(), time.Minute)
		defer cancel()
		answer, release := kept.Probe().Wait(ctx, nil)
		defer release()
		synctest.Wait()
		w.link("alice", "bob").Hold() // so the method does not hear that the caller gives up
		start := time.Now()
		<-x.seen
		if took := time.Since(start); took != time.Minute {
			w.Errorf("the context of the method has ended after %v, want %v", took, time.Minute)
		}
		if _, err := answer.Struct(); !errors.Is(err, context.DeadlineExceeded) {
			w.Errorf("Wait() = %v, want %v", err, context.DeadlineExceeded)
		}
		w.link("alice", "bob").Free()
	}, "alice", "bob")
}

// TestCallerWithoutVat calls an object without a vat in between: its method learns nothing about
// the caller.
func TestCallerWithoutVat(t *testing.T) {
	x := callerRecorder{seen: make(chan seen, 1)}
	c := testapi.Probe_ServerToClient(x)
	defer c.Release()
	if err := note(vat.WithMetadata(t.Context(), "tenant", "7"), c, 1); err != nil {
		t.Fatal(err)
	}
	if got := <-x.seen; got.by != (vat.CallerInfo{}) || len(got.metadata) != 0 {
		t.Errorf("Caller() and Metadata() = %+v, want nothing", got)
	}
}

// A loginProbe gives its peer metadata in Note.
type loginProbe struct{ testapi.Probe_Server }

func (loginProbe) Note(ctx context.Context, _ testapi.Probe_note) error {
	return vat.SetPeerMetadata(ctx, map[string]string{"user": "alice"})
}

// TestSetPeerMetadataOfVat tries to set the metadata of a peer that may forward calls of others. That
// fails.
func TestSetPeerMetadataOfVat(t *testing.T) {
	inWorld(t, func(w *world) {
		w.at("bob").object.keep(testapi.Probe_ServerToClient(loginProbe{}))
		kept, release := w.at("alice").reach("bob").Kept(w.Context(), nil)
		defer release()
		w.wantError("Note()", note(w.Context(), kept.Probe(), 1), exc.Failed, "sends metadata itself")
	}, "alice", "bob")
}
