package narrow

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// TestIdlePermitsSendNothing compares the renewals for one idle branch with those for more than one renewal can list.
func TestIdlePermitsSendNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, memory := t.Context(), transport.NewMemory()
		bob, carol := startBare(t, memory, "bob", 0, new(recorder)), startBare(t, memory, "carol", 0, new(recorder))
		login := api.NewReceiver(tenant{next: bob.offerOf(ctx, carol)})
		var files []api.Receiver
		var grants []*vat.Grant
		bytesWith := func(branches int) int64 {
			for len(files) < branches {
				x, grant, err := vat.Narrow(ctx, bob.Vat, login)
				file := x.Child(ctx)
				check(errors.Join(err, file.Resolve(ctx)))
				files, grants = append(files, file), append(grants, grant)
			}
			time.Sleep(6 * time.Second)
			before := bob.sent.Load() + carol.sent.Load()
			time.Sleep(time.Minute)
			return bob.sent.Load() + carol.sent.Load() - before
		}
		if one, many := bytesWith(1), bytesWith(1500); many > one*11/10 {
			t.Errorf("a minute takes %d bytes with one branch, and %d with %d", one, many, len(files))
		}

		check(grants[0].Revoke(ctx))
		if err := call(ctx, files[0], 0); !errors.Is(err, vat.Revoked) {
			t.Errorf("after the revocation: %v", err)
		}
		for _, file := range files[1:] {
			check(call(ctx, file, 1))
			file.Release()
		}
		time.Sleep(2 * time.Second)
		bob.isMuted.Store(true)
		for _, grant := range grants {
			if took := revoke(t, grant); took > 0 {
				t.Fatalf("a revocation has waited %v for a permit that was unused", took)
			}
		}
	})
}

// TestRefusedWithdrawalEndsPermit has a holder that never handles withdraw. Another permit keeps their common term alive.
func TestRefusedWithdrawalEndsPermit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, memory := t.Context(), transport.NewMemory()
		bob, carol := startBare(t, memory, "bob", 0, new(recorder)), startBare(t, memory, "carol", 0, new(recorder))
		login := api.NewReceiver(tenant{next: bob.offerOf(ctx, carol)})
		var files [2]api.Receiver
		var grant *vat.Grant
		for i := range files {
			x, g, err := vat.Narrow(ctx, bob.Vat, login)
			files[i], grant = x.Child(ctx), g
			check(errors.Join(err, files[i].Resolve(ctx)))
		}
		bob.losesWithdrawals.Store(true)
		if took := revoke(t, grant); took > 15*time.Second || call(ctx, files[1], 1) == nil {
			t.Errorf("the reference works after a revocation that has taken %v", took)
		}
		check(call(ctx, files[0], 1))
	})
}

// TestPermitAtSlowClock lends a permit when bob's value of carol's clock is as old as it gets, and then cuts her off.
func TestPermitAtSlowClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, memory, r := t.Context(), transport.NewMemory(), new(recorder)
		bob, carol := startBare(t, memory, "bob", 0, r), startBare(t, memory, "carol", 0, r)
		machine.DriftClock(carol.log, -0.001)
		x, grant, err := vat.Narrow(ctx, bob.Vat, api.NewReceiver(teller{next: bob.offerOf(ctx, carol)}))
		check(err)
		time.Sleep(10*time.Minute - time.Second)
		start(func() error { return x.Tell(ctx, 20, api.Sender{}) })
		bob.isMuted.Store(true)
		if revoke(t, grant); (*r.running.Load()).Err() == nil {
			t.Error("the call has gone on")
		}
		time.Sleep(10 * time.Second)
	})
}

// A teller ends Tell in a tail call that is detached from the method's context, and has a timeout of its own.
type teller struct {
	api.ReceiverServer
	next api.Receiver
}

func (x teller) Tell(ctx context.Context, item uint32, s api.Sender) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Hour)
	defer cancel()
	return x.next.Tell(vat.Tail(ctx), item, s)
}

func TestRevocationCancelsDetachedTailCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, r := t.Context(), new(recorder)
		bob := startBare(t, transport.NewMemory(), "bob", 0, r)
		x, grant, err := vat.Narrow(ctx, bob.Vat, api.NewReceiver(teller{next: api.NewReceiver(r)}))
		check(err)
		start(func() error { return x.Tell(ctx, 2, api.Sender{}) })
		done := (*r.running.Load()).Done()
		revoke(t, grant)
		select {
		case <-done:
		default:
			t.Error("the tail call's context isn't done")
		}
		time.Sleep(2 * time.Second)
	})
}
