package stop_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

// A legacyPeer is a vat that drops drain tokens, as earlier releases do.
type legacyPeer struct {
	vat  *vat.Vat
	node *vatwork.Node
	ctx  context.Context
}

func (p legacyPeer) Vat() *vat.Vat { return p.vat }

func (p legacyPeer) Directory() names.Directory {
	return names.Directory(p.vat.Bootstrap(p.ctx, p.node.Vat().ID(), p.node.Vat().Addrs()...))
}

// startLegacy starts two nodes and a legacy peer, which looks names up at front. Node one can call it by the result, whose
// method runs *method.
func (s stopTest) startLegacy(method *call) (one *vatwork.Node, peer legacyPeer, callPeer call) {
	key, err := transport.NewIdentity()
	s.must(err)
	allowed := filepath.Join(s.TempDir(), "allowed")
	s.must(os.WriteFile(allowed, []byte(key.ID()), 0o600))
	allow := func(c *vatwork.Config) { c.Allow = allowed }
	one, front := s.Start("one", allow), s.Start("front", allow)
	network, err := transport.ListenTLS("", key, transport.Config{
		Features: transport.AllFeatures &^ (1 << vatnet.Feature_drainTokens), Logger: front.Logger(),
	})
	s.must(err)
	v, err := vat.New(vat.Config{Network: network, Logger: front.Logger(), Offer: greeting.GreeterFunc(func(ctx context.Context, _ string) (string, error) {
		vat.Go(ctx)
		return "", (*method)(ctx)
	})})
	s.must(err)
	s.Cleanup(func() { v.Close() })
	return one, legacyPeer{v, front, s.Context()}, func(ctx context.Context) error {
		g := vat.Bootstrap[greeting.Greeter](ctx, one.Vat(), v.ID())
		defer g.Release()
		return calling(g)(ctx)
	}
}

// TestLegacyPeerCallsBack stops a node whose order is called back through a peer that drops the token: on another object,
// or on the busy one that takes the orders.
func TestLegacyPeerCallsBack(t *testing.T) {
	for name, reference := range map[string]func(context.Context, vatwork.Finder, string) (greeting.Greeter, error){
		"plain": vatwork.Lookup[greeting.Greeter],
		"Find": func(ctx context.Context, at vatwork.Finder, name string) (greeting.Greeter, error) {
			g := vatwork.Find[greeting.Greeter](at, name)
			return g, vatwork.Ready(ctx, g)
		},
	} {
		for _, target := range []string{"stock", "orders"} {
			if name == "Find" && target == "orders" {
				continue // A late pass for a busy object goes only to a member that the work waits for, and this peer isn't a member.
			}
			t.Run(fmt.Sprint(name, " ", target), func(t *testing.T) {
				simulateStop(t, func(s stopTest) {
					var callBack call
					one, peer, callPeer := s.startLegacy(&callBack)
					s.serve(one, "stock", 0, nil)
					s.must(vatwork.Publish(s.Context(), one, "orders", greeting.GreeterFunc(func(ctx context.Context, text string) (string, error) {
						if vat.Go(ctx); text == "callback" {
							return "", nil
						}
						time.Sleep(2 * time.Second)
						return "", callPeer(ctx)
					})))
					g, err := reference(s.Context(), peer, target)
					s.must(err)
					callBack = func(ctx context.Context) error { _, err := g.Greet(ctx, "callback"); return err }
					s.must(callBack(s.Context()))
					done := s.begin(s.found(peer.node, "orders"))
					s.closeWithin(4*time.Second, one)
					s.must(<-done)
				})
			})
		}
	}
}

// TestLegacyTrafficDoesntProlongStop keeps a name of the stopping node busy with new calls, which look like callbacks. The stop still ends
// with its accepted work, and recalls the late pass without losing a call.
func TestLegacyTrafficDoesntProlongStop(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		var callBack call
		one, peer, callPeer := s.startLegacy(&callBack)
		s.serve(one, "stock", 130*time.Millisecond, nil)
		s.serve(one, "orders", 2*time.Second, callPeer)
		stock := s.found(peer, "stock")
		callBack = stock
		end := s.steadily(5, func(ctx context.Context, i int) error {
			time.Sleep(time.Duration(i) * time.Millisecond)
			return stock(ctx)
		})
		done := s.begin(s.found(peer.node, "orders"))
		s.closeWithin(3*time.Second, one)
		s.must(<-done)
		s.serve(peer.node, "stock", 10*time.Millisecond, nil)
		end()
	})
}

// TestLegacyPeerIsRefused shows that the node guesses only while its work waits for another vat.
func TestLegacyPeerIsRefused(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, peer, _ := s.startLegacy(nil)
		s.serve(one, "stock", 0, nil)
		s.serve(one, "orders", 3*time.Second, nil)
		stock := s.plain(peer, "stock")
		s.must(stock(s.Context()))
		done := s.begin(s.found(peer.node, "orders"))
		closed := s.begin(func(context.Context) error { return one.Close() })
		time.Sleep(time.Second)
		if err := stock(s.Context()); vat.CodeOf(err) != vat.NotRun {
			s.Errorf("a new call = %v, want NotRun", err)
		}
		s.must(<-done)
		s.must(<-closed)
	})
}
