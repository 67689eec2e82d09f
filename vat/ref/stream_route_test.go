package ref_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// A relayed is a caller's reference to a relay.
type relayed struct {
	ref.Ref
	*vat.Relay
	v *vat.Vat // of the relay
}

func startRelay(t *testing.T, network *transport.Memory) (x relayed) {
	x.v = startIn(t, network, "between", vat.Config{OfferBy: func(v *vat.Vat) (object ref.Object, err error) {
		object, x.Relay = vat.NewRelay[anyShop](v)
		return object, nil
	}})
	x.Ref = vat.Bootstrap[anyShop](t.Context(), startIn(t, network, "caller", vat.Config{}), x.v.ID(), x.v.Addrs()...).Ref
	return x
}

func (x relayed) connect(to ref.Ref) { x.Relay.Connect(vat.ToClient(x.v, anyShop{to})) }

// TestStreamMoves lets a piece fail behind a relay, which then leads to another host. That host must not run the calls that
// follow, although it does not know about the piece.
func TestStreamMoves(t *testing.T) {
	for _, isLost := range []bool{false, true} {
		t.Run(fmt.Sprintf("lost=%v", isLost), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testStreamMoves(t, isLost) })
		})
	}
}

func testStreamMoves(t *testing.T, isLost bool) {
	defer time.Sleep(time.Minute) // for timers of the vats
	var late atomic.Int32
	network, fails := transport.NewMemory(), make(chan struct{})
	first := startIn(t, network, "first", vat.Config{Offer: newShop(&shop{write: func([]byte) error { <-fails; return errors.New("full") }})})
	x := startRelay(t, network)
	x.connect(vat.Bootstrap[anyShop](t.Context(), x.v, first.ID(), first.Addrs()...).Ref)
	if err := callWrite(t.Context(), x.Ref, nil); err != nil {
		t.Fatal(err)
	}
	synctest.Wait()
	x.Hold().Release()
	if err := callWrite(t.Context(), x.Ref, nil); err != nil {
		t.Fatal(err)
	}
	done := make(chan error)
	go func() {
		_, err := callGreet(t.Context(), x.Ref, "")
		done <- err
	}()
	synctest.Wait()
	if isLost {
		defer close(fails)
		go kernel.Of(first).Abort()
		time.Sleep(time.Minute)
	} else {
		close(fails)
	}
	synctest.Wait()
	x.connect(newShop(&shop{
		write: func([]byte) error { late.Add(1); return nil },
		greet: func(context.Context, string) (string, error) { late.Add(1); return "", nil },
	}))
	if err := <-done; err == nil {
		t.Error("the call after the piece has not failed")
	}
	if n := late.Load(); n > 0 {
		t.Errorf("%d calls ran after a piece had failed", n)
	}
}

// TestStreamsFailTogether lets many streams fail at one object.
func TestStreamsFailTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for timers of the vats
		var done atomic.Int32
		s, begin := newFull(&done), make(chan struct{})
		s.write = func([]byte) error { <-begin; return errors.New("full") }
		p := newPair(t, s, vat.Config{})
		var all sync.WaitGroup
		for range 200 {
			all.Go(func() {
				x := vat.Bootstrap[anyShop](t.Context(), p.client, p.server.ID(), p.server.Addrs()...).Ref
				if err := callWrite(t.Context(), x, nil); err != nil {
					t.Error(err)
				}
				_, err := callGreet(t.Context(), x, "")
				wantFull(t, "greet()", err)
			})
		}
		synctest.Wait()
		close(begin)
		all.Wait()
		if n := done.Load(); n > 0 {
			t.Errorf("%d calls ran after a write that failed", n)
		}
	})
}

// TestStreamCanceled cancels a piece that waits for its object. The call behind it must not run.
func TestStreamCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // for timers of the vats
		var done atomic.Int32
		x := startRelay(t, transport.NewMemory())
		ctx, cancel := context.WithCancel(t.Context())
		if err := callWrite(ctx, x.Ref, nil); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error)
		go func() {
			_, err := callGreet(t.Context(), x.Ref, "")
			ended <- err
		}()
		synctest.Wait()
		cancel()
		synctest.Wait()
		x.connect(newShop(newFull(&done)))
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("greet() = %v", err)
		}
		if n := done.Load(); n > 0 {
			t.Errorf("%d calls ran after a piece that was canceled", n)
		}
	})
}
