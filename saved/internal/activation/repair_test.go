package activation

import (
	"context"
	"testing"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/syncutil/lock"
	"github.com/vatwork/vatwork/internal/core/dormant"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/vat/ref"
)

// A quickActor has ended its activation by the time that Discard returns.
type quickActor struct {
	dormant.Actor
	activation *Activation
}

func (x quickActor) Discard() <-chan struct{} {
	x.activation.end()
	return nil
}

type endedInstance struct{ dormant.Instance }

func (endedInstance) Expire() {}

// TestWhileClosedCancelsMethods checks that running methods are canceled even if the activation ends before Discard returns.
func TestWhileClosedCancelsMethods(t *testing.T) {
	o := &Object{Lease: lease.New(nil, nil), Updating: lock.New()}
	defer o.Lease.Lose()
	o.Forward(ref.Ref{})
	a := &Activation{Object: o, instance: endedInstance{}}
	a.broken, a.cancel = context.WithCancelCause(t.Context())
	o.latest.Store(a)
	o.actor = quickActor{activation: a}
	if err := o.WhileClosed(t.Context(), func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	if err := context.Cause(a.broken); !exc.IsType(err, exc.Disconnected) {
		t.Errorf("running methods end with %v, want disconnected", err)
	}
}
