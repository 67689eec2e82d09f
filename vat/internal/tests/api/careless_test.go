package api

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	capnpgo "github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// A careless object uses the capability that a caller passed, and does not check it.
type careless struct {
	*probe
	use func(ctx context.Context, given testapi.Probe) error
}

func (careless) Shutdown() {}

func (x careless) CallBack(ctx context.Context, call testapi.Probe_callBack) error {
	call.Go()
	return x.use(ctx, call.Args().Probe())
}

// Self returns no capability.
func (careless) Self(_ context.Context, call testapi.Probe_self) error {
	_, err := call.AllocResults()
	return err
}

// Pass returns a text instead of a capability.
func (careless) Pass(_ context.Context, call testapi.Probe_pass) error {
	results, err := call.AllocResults()
	if err != nil {
		return err
	}
	return capnp.Struct(results).SetText(0, "text")
}

// TestCallersCannotEndProcess passes null, or an object of the vat itself, to methods that do not expect it. Where go-capnp
// panics, the call fails, and the object serves others as before.
func TestCallersCannotEndProcess(t *testing.T) {
	capnpbugs.SkipIfOff(t)
	const null, self = false, true
	for _, tt := range []struct {
		name   string
		passed bool
		use    func(ctx context.Context, given testapi.Probe) error
		want   string
	}{
		{"call on null in results", self, func(ctx context.Context, given testapi.Probe) error {
			answer, release := given.Self(ctx, nil)
			defer release()
			return note(ctx, answer.Probe(), 1)
		}, "null"},
		{"two calls on null in results", self, func(ctx context.Context, given testapi.Probe) error {
			answer, release := given.Self(ctx, nil)
			defer release()
			next, release := answer.Probe().Self(ctx, nil)
			defer release()
			return note(ctx, next.Probe(), 1)
		}, ""},
		{"call on a text in results", self, func(ctx context.Context, given testapi.Probe) error {
			answer, release := given.Pass(ctx, nil)
			defer release()
			return note(ctx, answer.Probe(), 1)
		}, "not a capability or null"}, // The text depends on whether the results arrive before the call is made.
		{"call of another interface on results", self, func(ctx context.Context, given testapi.Probe) error {
			answer, release := given.Kept(ctx, nil)
			defer release()
			greeted, release := capnpgo.Greeter(answer.Probe()).Greet(ctx, nil)
			defer release()
			_, err := greeted.Struct()
			return err
		}, "unimplemented"},
		{"streaming call on null", null, func(ctx context.Context, given testapi.Probe) error { return write(ctx, given, 1) }, "null capability"},
		{"streaming call on null in results", self, func(ctx context.Context, given testapi.Probe) error {
			answer, release := given.Self(ctx, nil)
			defer release()
			null := answer.Probe()
			if err := write(ctx, null, 1); err != nil {
				return err
			}
			return null.WaitStreaming()
		}, "null"},
		{"wait for streaming calls on null", null, func(_ context.Context, given testapi.Probe) error { return given.WaitStreaming() }, "null capability"},
		{"element of a list that is missing", null, func(context.Context, testapi.Probe) error {
			capnp.UInt8List{}.At(3)
			return nil
		}, "list element out of bounds"},
	} {
		for _, kind := range []string{"of go-capnp", "of Spawn"} {
			t.Run(tt.name+"/"+kind, func(t *testing.T) {
				inWorld(t, func(w *world) {
					bob := w.at("bob")
					object, own := newProbe()
					own.Release()
					<-object.shut
					object.keep(bob.local.AddRef())
					defer object.keep(testapi.Probe{})
					x := careless{object, tt.use}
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
					remote := kept.Probe().AddRef()
					defer remote.Release()
					answer, release := remote.CallBack(w.Context(), func(p testapi.Probe_callBack_Params) error {
						if tt.passed == self {
							return p.SetProbe(remote.AddRef())
						}
						return nil
					})
					defer release()
					_, err := answer.Struct()
					want, other, _ := strings.Cut(tt.want, " or ")
					if other != "" && err != nil && strings.Contains(err.Error(), other) {
						want = other
					}
					w.wantError("CallBack()", err, exc.TypeOf(err), want)
					if err := note(w.Context(), remote, 1); err != nil {
						w.Errorf("Note() after that = %v", err)
					}
					synctest.Wait()
					object.wantNotes(w, 1)
				}, "alice", "bob")
			})
		}
	}
}
