package api

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// An earlyResult has a method Many that sets one capability of its results early, with SetPipeline, and another one at the end.
// If failure is set, Many fails instead of setting the second.
type earlyResult struct {
	*probe
	to      testapi.Probe // borrowed
	failure error
}

func (earlyResult) Shutdown() {}

func (p earlyResult) Many(ctx context.Context, call testapi.Probe_many) error {
	r, err := call.AllocResults()
	if err != nil {
		return err
	}
	late, err := r.NewNested()
	if err != nil {
		return err
	}
	early, err := late.NewNested()
	if err != nil {
		return err
	}
	if err := early.SetProbe(p.to.AddRef()); err != nil {
		return err
	}
	if err := vat.SetPipeline(ctx, r); err != nil {
		return err
	}
	if vat.SetPipeline(ctx, r) == nil {
		return errors.New("SetPipeline() = nil for the second time")
	}
	<-p.goOn
	if p.failure != nil {
		return p.failure
	}
	return late.SetProbe(p.to.AddRef())
}

// TestSetPipeline makes calls on a result that a method sets early, which arrive before the method
// returns, and on another result, which wait.
func TestSetPipeline(t *testing.T) {
	for _, tt := range []struct {
		name, caller string
		isSpawned    bool
		failure      error
	}{
		{"remote", "alice", false, nil},
		{"remote, spawned", "alice", true, nil},
		{"local, spawned", "bob", true, nil},
		{"method fails", "alice", true, exc.New(exc.Overloaded, "", "too late")},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				bob := w.at("bob")
				target, to := newProbe()
				defer to.Release()
				control, unused := newProbe()
				unused.Release()
				s := earlyResult{control, to, tt.failure}
				c := testapi.Probe_ServerToClient(s)
				if tt.isSpawned {
					c.Release()
					var err error
					if c, err = vat.Spawn[testapi.Probe](bob.Vat, testapi.Probe_Methods, func() testapi.Probe_Server { return s }); err != nil {
						w.Fatal(err)
					}
				}
				bob.object.keep(c.AddRef())
				defer c.Release()
				if tt.caller != "bob" {
					kept, release := w.at(tt.caller).reach("bob").Kept(w.Context(), nil)
					defer release()
					c = kept.Probe()
				}

				answer, release := c.Many(w.Context(), nil)
				defer release()
				if err := note(w.Context(), answer.Nested().Nested().Probe(), 1); err != nil {
					w.Errorf("Note() of what was set early = %v", err)
				}
				later, release := answer.Nested().Probe().Note(w.Context(), ofNote(2))
				defer release()
				synctest.Wait()
				target.wantNotes(w, 1)
				control.goOn <- struct{}{}
				_, err := later.Struct()
				if tt.failure != nil {
					w.wantError("Note() of what was never set", err, exc.Overloaded, "too late")
					return
				}
				if err != nil {
					w.Errorf("Note() of what was set in the end = %v", err)
				}
				target.wantNotes(w, 2)
			}, "alice", "bob")
		})
	}
}

func (p earlyResult) Kept(ctx context.Context, call testapi.Probe_kept) error {
	r, err := call.AllocResults()
	if err != nil {
		return err
	}
	if err := r.SetProbe(p.to.AddRef()); err != nil {
		return err
	}
	return vat.SetPipeline(ctx, r)
}

// TestSetPipelineWithoutVat calls an object without a vat in between: SetPipeline does nothing.
func TestSetPipelineWithoutVat(t *testing.T) {
	target, to := newProbe()
	defer to.Release()
	c := testapi.Probe_ServerToClient(earlyResult{to: to})
	defer c.Release()
	answer, release := c.Kept(t.Context(), nil)
	defer release()
	if err := note(t.Context(), answer.Probe(), 1); err != nil || len(target.noted()) != 1 {
		t.Errorf("Note() = %v, %d notes, want 1", err, len(target.noted()))
	}
}

// TestFieldOutlivesResults takes a capability from results before they arrive. Another goroutine uses it while the caller releases
// the results.
func TestFieldOutlivesResults(t *testing.T) {
	capnpbugs.SkipIfOff(t)
	for _, isRemote := range []bool{false, true} {
		for what, use := range map[string]func(w *world, field testapi.Probe) error{
			"call": func(w *world, field testapi.Probe) error { return note(w.Context(), field, 1) },
			"parameter": func(w *world, field testapi.Probe) error {
				passed, release := w.at("alice").reached[0].Pass(w.Context(), func(p testapi.Reference) error {
					return p.SetProbe(field.AddRef())
				})
				defer release()
				return note(w.Context(), passed.Probe(), 1)
			},
		} {
			t.Run(fmt.Sprintf("%s, remote %t", what, isRemote), func(t *testing.T) {
				inWorld(t, func(w *world) {
					host := w.at("alice").reach("bob")
					if !isRemote {
						_, to := newProbe()
						defer to.Release()
						var err error
						if host, err = vat.Spawn[testapi.Probe](w.at("alice").Vat, testapi.Probe_Methods, func() testapi.Probe_Server {
							return earlyResult{to: to}
						}); err != nil {
							w.Fatal(err)
						}
						defer host.Release()
					} else {
						w.at("bob").object.keep(w.at("bob").local.AddRef())
					}
					for range longtests.Pick(300, 2000) {
						kept, release := host.Kept(w.Context(), nil)
						field := kept.Probe().AddRef()
						used := make(chan error, 1)
						go func() {
							defer field.Release()
							used <- use(w, field)
						}()
						_, err := kept.Struct()
						release()
						if err := errors.Join(err, <-used); err != nil {
							w.Fatal(err)
						}
					}
				}, "alice", "bob")
			})
		}
	}
}

// A lateResult has a method Self that waits for goOn, and then returns to.
type lateResult struct {
	testapi.Probe_Server
	to   testapi.Probe // borrowed
	goOn chan struct{}
}

func (p lateResult) Self(_ context.Context, call testapi.Probe_self) error {
	r, err := call.AllocResults()
	if err != nil {
		return err
	}
	<-p.goOn
	return r.SetProbe(p.to.AddRef())
}

// TestFieldTakenTwice takes a capability from results three times before they arrive, and calls nothing in between. go-capnp alone
// would then never release its lock.
func TestFieldTakenTwice(t *testing.T) {
	capnpbugs.SkipIfOff(t)
	network, err := transport.NewMemory().Vat("alice", transport.Config{})
	if err != nil {
		t.Fatal(err)
	}
	v, err := vat.New(vat.Config{Network: network})
	if err != nil {
		t.Fatal(err)
	}
	defer kernel.Of(v).Abort()
	_, to := newProbe()
	defer to.Release()
	s := lateResult{to: to, goOn: make(chan struct{})}
	host, err := vat.Spawn[testapi.Probe](v, testapi.Probe_Methods, func() testapi.Probe_Server { return s })
	if err != nil {
		t.Fatal(err)
	}
	defer host.Release()
	answer, release := host.Self(t.Context(), nil)
	defer release()
	first, second := answer.Probe(), answer.Probe()
	third := make(chan testapi.Probe)
	go func() { third <- answer.Probe() }()
	close(s.goOn)
	for i, p := range []testapi.Probe{first, second, <-third} {
		if err := note(t.Context(), p, 1); err != nil {
			t.Errorf("Note() of take %d = %v", i+1, err)
		}
	}
}

// An early method of capnpc-go's code calls ReturnEarly, which only helps methods of vatgen's code.
type early struct{ testapi.Probe_Server }

func (early) Note(ctx context.Context, _ testapi.Probe_note) error {
	return vat.ReturnEarly(ctx, ref.Ref{})
}

// TestReturnEarlyOfOldCode calls a method that does not need ReturnEarly, and must not fail by it.
func TestReturnEarlyOfOldCode(t *testing.T) {
	inWorld(t, func(w *world) {
		c, err := vat.Spawn[testapi.Probe](w.at("alice").Vat, testapi.Probe_Methods, func() testapi.Probe_Server { return early{} })
		if err != nil {
			w.Fatal(err)
		}
		defer c.Release()
		if err := note(w.Context(), c, 1); err != nil {
			w.Errorf("Note() = %v", err)
		}
	}, "alice")
}
