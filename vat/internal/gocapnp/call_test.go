package gocapnp

import (
	"context"
	"errors"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// probe is the part of testapi.Probe that these tests need.
type probe struct {
	testapi.Probe_Server
	notes chan uint32
	held  testapi.Probe

	waiting chan struct{} // Wait was called
	goOn    chan struct{} // Wait returns when this is closed
	waited  chan error    // how Wait has ended
}

func newProbe() (*probe, testapi.Probe) {
	p := &probe{
		notes: make(chan uint32, 1000), waiting: make(chan struct{}, 1), goOn: make(chan struct{}), waited: make(chan error, 1),
	}
	return p, testapi.Probe_ServerToClient(p)
}

func (p *probe) Note(_ context.Context, call testapi.Probe_note) error {
	p.notes <- call.Args().N()
	return nil
}

func (p *probe) Echo(_ context.Context, call testapi.Probe_echo) error {
	data, err := call.Args().Data()
	if err != nil {
		return err
	}
	r, err := call.AllocResults()
	if err != nil {
		return err
	}
	return r.SetData(data)
}

func (p *probe) Keep(_ context.Context, call testapi.Probe_keep) error {
	p.held = call.Args().Probe().AddRef()
	return nil
}

func (p *probe) Kept(_ context.Context, call testapi.Probe_kept) error {
	r, err := call.AllocResults()
	if err != nil {
		return err
	}
	return r.SetProbe(p.held.AddRef())
}

func (p *probe) Wait(ctx context.Context, call testapi.Probe_wait) error {
	p.waiting <- struct{}{}
	select {
	case <-ctx.Done():
		p.waited <- ctx.Err()
		return ctx.Err()
	case <-p.goOn:
		p.waited <- nil
	}
	r, err := call.AllocResults()
	if err != nil {
		return err
	}
	return r.SetProbe(p.held.AddRef())
}

func (p *probe) release() { p.held.Release() }

func echo(t testing.TB, p testapi.Probe, text string) {
	t.Helper()
	answer, release := p.Echo(t.Context(), func(p testapi.Content) error { return p.SetData([]byte(text)) })
	defer release()
	r, err := answer.Struct()
	if err != nil {
		t.Fatalf("Echo(%q) = %v", text, err)
	}
	if got, err := r.Data(); err != nil || string(got) != text {
		t.Fatalf("Echo(%q) = %q, %v", text, got, err)
	}
}

func note(t testing.TB, p testapi.Probe, n uint32) {
	t.Helper()
	_, release := p.Note(t.Context(), func(p testapi.Probe_note_Params) error { p.SetN(n); return nil })
	t.Cleanup(release)
}

func keep(t testing.TB, p, x testapi.Probe) {
	t.Helper()
	answer, release := p.Keep(t.Context(), func(p testapi.Reference) error { return p.SetProbe(x) })
	defer release()
	if _, err := answer.Struct(); err != nil {
		t.Fatalf("Keep() = %v", err)
	}
}

func TestCall(t *testing.T) {
	w := newWorld(t)
	_, service := newProbe()
	w.vat("plain:bob", capnp.Client(service))
	remote := testapi.Probe(w.vat("plain:alice", capnp.Client{}).reach("plain:bob"))
	defer remote.Release()
	echo(t, remote, "one")
	echo(t, remote, "two")
}

// TestHandoff makes calls from Alice to an object of Carol's that Bob holds, before and after Alice knows that it
// is Carol's.
func TestHandoff(t *testing.T) {
	w := newWorld(t)
	notes, ofCarol := newProbe()
	w.vat("plain:carol", capnp.Client(ofCarol))
	_, ofBob := newProbe()
	bob := w.vat("plain:bob", capnp.Client(ofBob))
	alice := w.vat("plain:alice", capnp.Client{})

	local := ofBob.AddRef()
	defer local.Release()
	keep(t, local, testapi.Probe(bob.reach("plain:carol")))

	remote := testapi.Probe(alice.reach("plain:bob"))
	defer remote.Release()
	kept, release := remote.Kept(t.Context(), nil)
	defer release()
	p := kept.Probe()
	for n := range uint32(10) {
		note(t, p, n)
	}
	if _, err := kept.Struct(); err != nil {
		t.Fatal(err)
	}
	direct := kept.Probe()
	for n := range uint32(10) {
		note(t, direct, 10+n)
	}
	for want := range uint32(20) {
		if got := <-notes.notes; got != want {
			t.Errorf("call %d arrives as number %d", got, want)
		}
	}
}

// TestFieldTakenTwice makes calls on a field of results before the results are there, and takes the field again for each.
func TestFieldTakenTwice(t *testing.T) {
	capnpbugs.SkipIfOff(t)
	w := newWorld(t)
	notes, service := newProbe()
	w.vat("plain:bob", capnp.Client(service))
	local := service.AddRef()
	defer local.Release()
	keep(t, local, service.AddRef())
	defer notes.release()

	remote := testapi.Probe(w.vat("plain:alice", capnp.Client{}).reach("plain:bob"))
	defer remote.Release()
	kept, release := remote.Kept(t.Context(), nil)
	defer release()
	for n := range uint32(5) {
		note(t, kept.Probe(), n)
	}
	for want := range uint32(5) {
		if got := <-notes.notes; got != want {
			t.Errorf("call %d arrives as number %d", got, want)
		}
	}
	if _, err := kept.Struct(); err != nil {
		t.Errorf("Kept() = %v", err)
	}
}

func TestNilContext(t *testing.T) {
	w := newWorld(t)
	_, service := newProbe()
	w.vat("plain:bob", capnp.Client(service))
	remote := testapi.Probe(w.vat("plain:alice", capnp.Client{}).reach("plain:bob"))
	defer remote.Release()
	//lint:ignore SA1012 this is the mistake to test
	answer, release := remote.Self(nil, nil)
	defer release()
	if _, err := answer.Struct(); !errors.Is(err, engine.ErrNilContext) {
		t.Errorf("Self() without a context = %v, want %v", err, engine.ErrNilContext)
	}
	echo(t, remote, "the session goes on")
}

// TestCancel ends the context of a call that runs.
func TestCancel(t *testing.T) {
	w := newWorld(t)
	p, service := newProbe()
	w.vat("plain:bob", capnp.Client(service))
	remote := testapi.Probe(w.vat("plain:alice", capnp.Client{}).reach("plain:bob"))
	defer remote.Release()
	ctx, cancel := context.WithCancel(t.Context())
	answer, release := remote.Wait(ctx, nil)
	defer release()
	<-p.waiting
	cancel()
	if _, err := answer.Struct(); !errors.Is(err, context.Canceled) {
		t.Errorf("Wait() of a caller whose context has ended = %v, want %v", err, context.Canceled)
	}
	if err := <-p.waited; !errors.Is(err, context.Canceled) {
		t.Errorf("the context of the method has ended with %v, want %v", err, context.Canceled)
	}
}

// TestReleaseWhileCalled releases a call that has not returned, but has others pipelined on it.
func TestReleaseWhileCalled(t *testing.T) {
	w := newWorld(t)
	notes, service := newProbe()
	w.vat("plain:bob", capnp.Client(service))
	remote := testapi.Probe(w.vat("plain:alice", capnp.Client{}).reach("plain:bob"))
	defer remote.Release()
	kept, release := remote.Wait(t.Context(), nil)
	note(t, kept.Probe(), 7)
	release()
	<-notes.waiting
	notes.held = service.AddRef()
	defer notes.release()
	close(notes.goOn)
	if got := <-notes.notes; got != 7 {
		t.Errorf("call %d arrives, want 7", got)
	}
	if err := <-notes.waited; err != nil {
		t.Errorf("the call was canceled with %v, though another one needed it", err)
	}
}

// TestPromise makes calls on a promise before and after it is resolved to an object of another vat.
func TestPromise(t *testing.T) {
	w := newWorld(t)
	p, service := newProbe()
	w.vat("plain:carol", capnp.Client(service))
	_, ofBob := newProbe()
	bob := w.vat("plain:bob", capnp.Client(ofBob))
	client, promise := bob.newPromise()
	local := ofBob.AddRef()
	defer local.Release()
	keep(t, local, testapi.Probe(client))

	remote := testapi.Probe(w.vat("plain:alice", capnp.Client{}).reach("plain:bob"))
	defer remote.Release()
	kept, release := remote.Kept(t.Context(), nil)
	defer release()
	if _, err := kept.Struct(); err != nil {
		t.Fatal(err)
	}
	for n := range uint32(10) {
		note(t, kept.Probe(), n)
	}
	promise.Fulfill(bob.reach("plain:carol"))
	for n := range uint32(10) {
		note(t, kept.Probe(), 10+n)
	}
	for want := range uint32(20) {
		if got := <-p.notes; got != want {
			t.Errorf("call %d arrives as number %d", got, want)
		}
	}
}

// A clientPromise is a promise that is resolved to a client.
type clientPromise struct {
	*engine.Promise
	adapter *Adapter
}

func (p clientPromise) Fulfill(c capnp.Client) { p.adapter.Fulfill(p.Promise, c) }

func (a *Adapter) newPromise() (capnp.Client, clientPromise) {
	r, p := a.NewPromise()
	return engine.As[capnp.Client](nil, r), clientPromise{p, a}
}

// TestPromiseOfClosedVat makes a promise after the vat has broken all others.
func TestPromiseOfClosedVat(t *testing.T) {
	v := newWorld(t).vat("plain:alice", capnp.Client{})
	v.Adapter.Close()
	hasEnded := false
	v.Loop.Run(func() {
		_, d := v.BeginPromise(func() { hasEnded = true })
		defer d.Release()
		if !hasEnded {
			t.Error("the promise lasts after the vat")
		}
	})
}

func TestRejectedPromise(t *testing.T) {
	v := newWorld(t).vat("plain:alice", capnp.Client{})
	client, promise := v.newPromise()
	defer client.Release()
	answer, release := testapi.Probe(client).Self(t.Context(), nil)
	defer release()
	promise.Reject(errors.New("on purpose"))
	if _, err := answer.Struct(); err == nil || !strings.Contains(err.Error(), "on purpose") {
		t.Errorf("Self() of a rejected promise = %v, want the reason", err)
	}
}

// A tail ends its method Kept with a call of the same method of another object.
type tail struct {
	testapi.Probe_Server
	to testapi.Probe
}

func (x tail) Kept(ctx context.Context, call testapi.Probe_kept) error {
	results, err := call.AllocResults()
	if err != nil {
		return err
	}
	ctx, next, isTail, err := Tail(ctx, capnp.Struct(results), capnp.Client(x.to))
	if !isTail {
		return errors.New("not called by way of a vat")
	}
	defer next.Release()
	_, release := testapi.Probe(next).Kept(ctx, nil)
	release()
	return err
}

func TestTailCall(t *testing.T) {
	w := newWorld(t)
	p, service := newProbe()
	w.vat("plain:carol", capnp.Client(service))
	local := service.AddRef()
	defer local.Release()
	keep(t, local, service.AddRef())
	defer p.release()

	bob := w.vat("plain:bob", capnp.Client{})
	passes := tail{to: testapi.Probe(bob.reach("plain:carol"))}
	defer passes.to.Release()
	front := capnp.Client(testapi.Probe_ServerToClient(passes))
	defer front.Release()
	bob.bootstrap = bob.Find(front)

	remote := testapi.Probe(w.vat("plain:alice", capnp.Client{}).reach("plain:bob"))
	defer remote.Release()
	kept, release := remote.Kept(t.Context(), nil)
	defer release()
	note(t, kept.Probe(), 1)
	if _, err := kept.Struct(); err != nil {
		t.Fatalf("Kept() = %v", err)
	}
	note(t, kept.Probe(), 2)
	for want := range uint32(2) {
		if got := <-p.notes; got != want+1 {
			t.Errorf("call %d arrives as number %d", got, want+1)
		}
	}
}

func BenchmarkCall(b *testing.B) {
	w := newWorld(b)
	_, service := newProbe()
	w.vat("plain:bob", capnp.Client(service))
	remote := testapi.Probe(w.vat("plain:alice", capnp.Client{}).reach("plain:bob"))
	defer remote.Release()
	b.ReportAllocs()
	for b.Loop() {
		echo(b, remote, "one")
	}
}

// A returning is an object that answers a call with its results at once, between turns.
type returning struct{ results *wire.Content }

func (r returning) Deliver(c *session.Call) turns.Task {
	c.Results.Return(r.results, r.results.Size(), nil)
	return nil
}

func (returning) Unused(*session.Object) turns.Task { return nil }

// TestReleaseBeforeDelivery releases a call when its results have come, and are about to be delivered. The
// release does not wait for the delivery.
func TestReleaseBeforeDelivery(t *testing.T) {
	v := newWorld(t).vat("plain:alice", capnp.Client{})
	client, p := v.newPromise()
	defer p.Reject(errors.New("not needed"))
	defer client.Release()
	answer, release := client.SendCall(t.Context(), capnp.Send{})
	results, _, err := wire.NewContent(capnp.ObjectSize{DataSize: 8})
	if err != nil {
		t.Fatal(err)
	}
	isNext, goOn := make(chan struct{}), make(chan struct{})
	go v.Loop.Do(turns.Func(func() {
		v.After(turns.Func(func() { close(isNext); <-goOn })) // before the delivery
		p.Resolve(v.Core.NewObject(returning{results}))
	}))
	<-isNext
	release()
	if results.Message().Arena == nil {
		t.Error("the memory of the results was released before they were delivered")
	}
	close(goOn)
	<-answer.Done()
}
