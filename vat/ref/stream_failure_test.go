package ref_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// wantFull checks that a call has returned the error of the write that failed.
func wantFull(t *testing.T, call string, err error) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), "full") {
		t.Errorf("%s = %v, want the error of the write that failed", call, err)
	}
}

// newFull returns a shop whose writes fail. done counts the calls of greet.
func newFull(done *atomic.Int32) *shop {
	return &shop{
		write: func([]byte) error { return errors.New("full") },
		greet: func(context.Context, string) (string, error) { done.Add(1); return "", nil },
	}
}

// TestStreamFailure makes other calls after a streaming call that has failed. They return the error until WaitStreaming has.
func TestStreamFailure(t *testing.T) { forBoth(t, testStreamFailure) }

func testStreamFailure(t *testing.T, newPair starter) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for timers of the vats
		var done atomic.Int32
		p := newPair(t, newFull(&done), vat.Config{})
		greet := func() error { _, err := callGreet(t.Context(), p.shop, ""); return err }
		write := func() error { return callWrite(t.Context(), p.shop, nil) }
		if err := write(); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		wantFull(t, "the next call", greet())
		wantFull(t, "the call after that", greet())
		wantFull(t, "another write", write())
		wantFull(t, "WaitStreaming()", p.shop.WaitStreaming(t.Context()))

		if err := write(); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		wantFull(t, "another write", write())
		wantFull(t, "a call after a write has returned the error", greet())
		wantFull(t, "WaitStreaming()", p.shop.WaitStreaming(t.Context()))
		if err := greet(); err != nil || done.Load() != 1 {
			t.Errorf("the last call = %v, and %d calls ran, want 1", err, done.Load())
		}
	})
}

// TestStreamFailureUnderWay makes calls while a streaming call that will fail is still under way. The object refuses them, whatever
// their route. Other references to the object are not affected.
func TestStreamFailureUnderWay(t *testing.T) { forBoth(t, testStreamFailureUnderWay) }

func testStreamFailureUnderWay(t *testing.T, newPair starter) {
	var done atomic.Int32
	s := newFull(&done)
	p, between := newPair(t, s, vat.Config{}), startBetween(t, s)
	surrounded := newPair(t, s, vat.Config{ClientInterceptors: []vat.ClientInterceptor{
		func(ctx context.Context, _ vat.ClientCall, next func(context.Context) error) error {
			return next(ctx)
		},
	}})
	other := startPair(t, vat.Config{Offer: p.shop})
	for _, tt := range []struct {
		name string
		to   func() ref.Ref
	}{
		{"in this vat", func() ref.Ref { return newShop(s) }},
		{"at a peer", func() ref.Ref { return p.shop }},
		{"in results that are not there yet", func() ref.Ref { return callOpen(t.Context(), p.shop) }},
		{"through an interceptor", func() ref.Ref { return surrounded.shop }},
		{"at another vat of this program", func() ref.Ref { return other.shop }},
		{"at a third vat", func() ref.Ref { return callLend(t.Context(), between) }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			for range 50 {
				x := tt.to()
				if err := callWrite(t.Context(), x, nil); err != nil {
					t.Fatal(err)
				}
				_, err := callGreet(t.Context(), x, "")
				wantFull(t, "the next call", err)
				wantFull(t, "WaitStreaming()", x.WaitStreaming(t.Context()))
			}
			if n := done.Load(); n > 0 {
				t.Errorf("%d calls ran after a write that failed", n)
			}
		})
	}
	another := vat.Bootstrap[anyShop](t.Context(), p.client, p.server.ID(), p.server.Addrs()...)
	if err := callWrite(t.Context(), p.shop, nil); err != nil {
		t.Error(err)
	}
	if _, err := callGreet(t.Context(), another.Ref, ""); err != nil {
		t.Errorf("a call on another reference = %v", err)
	}
}

// TestStreamOverloaded streams a piece that is beyond a limit of the host, so the object never gets it.
func TestStreamOverloaded(t *testing.T) {
	var done atomic.Int32
	s := newFull(&done)
	s.write = func([]byte) error { return nil }
	p := newPair(t, s, vat.Config{Limits: vat.Limits{CallBytes: 1 << 20}})
	for range 20 {
		if err := callWrite(t.Context(), p.shop, make([]byte, 1<<20)); err != nil {
			t.Fatal(err)
		}
		if _, err := callGreet(t.Context(), p.shop, ""); exc.TypeOf(err) != exc.Overloaded {
			t.Errorf("the next call = %v, want the error of the write", err)
		}
		if err := p.shop.WaitStreaming(t.Context()); exc.TypeOf(err) != exc.Overloaded {
			t.Errorf("WaitStreaming() = %v", err)
		}
	}
	if n := done.Load(); n > 0 {
		t.Errorf("%d calls ran after a write that was refused", n)
	}
}

// startBetween returns a reference to a shop that lends a shop of a third vat.
func startBetween(t *testing.T, s *shop) ref.Ref {
	lender := &shop{heard: make(chan string)}
	close(lender.heard)
	host := startTCP(t, "host", vat.Config{Offer: newShop(s)})
	between := startTCP(t, "between", vat.Config{Offer: newShop(lender)})
	lender.other = vat.Bootstrap[anyShop](t.Context(), between, host.ID(), host.Addrs()...).Ref
	return vat.Bootstrap[anyShop](t.Context(), startTCP(t, "caller", vat.Config{}), between.ID(), between.Addrs()...).Ref
}

func callLend(ctx context.Context, x ref.Ref) ref.Ref {
	c := ref.Begin(ctx, x, lend, one, 0)
	lent := c.Ref(0)
	c.Send()
	return lent
}
