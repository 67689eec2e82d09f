package stop_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// twoPartyPeer connects n to a two-party peer, and returns a function that calls it. The peer then runs callBack without the
// call's drain token, as if it had asked another node over HTTP.
func (s stopTest) twoPartyPeer(n *vatwork.Node, callBack call) call {
	v, err := vat.New(vat.Config{Logger: n.Logger(), Offer: greeting.GreeterFunc(func(ctx context.Context, _ string) (string, error) {
		vat.Go(ctx)
		return "", callBack(s.Context())
	})})
	s.must(err)
	s.Cleanup(func() { kernel.Of(v).Abort() })
	here, there := net.Pipe()
	other, err := v.AttachTwoParty(there)
	s.must(err)
	s.Cleanup(other.Release)
	peer, err := n.Vat().AttachTwoParty(here)
	s.must(err)
	return calling(vat.FromClient[greeting.Greeter](n.Vat(), peer))
}

// TestLatePassForCallbackThroughFind stops a node whose order waits for a two-party peer. That peer has a member call one of
// the stopping node's names, which has no other host.
func TestLatePassForCallbackThroughFind(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, front := s.Start("one"), s.Start("front")
		s.serve(one, "stock", 0, nil)
		s.serve(one, "orders", 2*time.Second, s.twoPartyPeer(one, s.found(front, "stock")))
		done := s.begin(s.found(front, "orders"))
		s.closeWithin(4*time.Second, one)
		s.must(<-done)
	})
}

// TestLatePassDoesntProlongStop keeps a name of the stopping node busy with new calls, which look like that callback. The stop
// still ends with its accepted work, and recalls the late pass without losing a call.
func TestLatePassDoesntProlongStop(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, front := s.Start("one"), s.Start("front")
		s.serve(one, "stock", 130*time.Millisecond, nil)
		stock := s.found(front, "stock")
		s.serve(one, "orders", 2*time.Second, s.twoPartyPeer(one, stock))
		end := s.steadily(5, func(ctx context.Context, i int) error {
			time.Sleep(time.Duration(i) * time.Millisecond)
			return stock(ctx)
		})
		done := s.begin(s.found(front, "orders"))
		s.closeWithin(4*time.Second, one)
		s.must(<-done)
		s.serve(front, "stock", 10*time.Millisecond, nil)
		end()
	})
}
