package stop_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
)

// A foreignPeer is a vat that drops drain tokens, as other implementations do.
type foreignPeer struct {
	vat  *vat.Vat
	node *vatwork.Node
	ctx  context.Context
}

func (p foreignPeer) Vat() *vat.Vat { return p.vat }

func (p foreignPeer) Directory() names.Directory {
	return names.Directory(p.vat.Bootstrap(p.ctx, p.node.Vat().ID(), p.node.Vat().Addrs()...))
}

// startForeign starts two nodes and a foreign peer, which looks names up at front. Node one can call it by the result, whose
// method runs *method.
func (s stopTest) startForeign(method *call) (one *vatwork.Node, peer foreignPeer, callPeer call) {
	key, err := transport.NewIdentity()
	s.must(err)
	allowed := filepath.Join(s.TempDir(), "allowed")
	s.must(os.WriteFile(allowed, []byte(key.ID()), 0o600))
	allow := func(c *vatwork.Config) { c.Allow = allowed }
	one, front := s.Start("one", allow), s.Start("front", allow)
	network, err := transport.ListenTLS("", key, transport.Config{
		Features: transport.FeatureHandoff, Logger: front.Logger(),
	})
	s.must(err)
	v, err := vat.New(vat.Config{Network: network, Logger: front.Logger(), Offer: greeting.GreeterFunc(func(ctx context.Context, _ string) (string, error) {
		vat.Go(ctx)
		return "", (*method)(ctx)
	})})
	s.must(err)
	s.Cleanup(func() { kernel.Of(v).Abort() })
	return one, foreignPeer{v, front, s.Context()}, func(ctx context.Context) error {
		g := vat.Bootstrap[greeting.Greeter](ctx, one.Vat(), v.ID())
		defer g.Release()
		return calling(g)(ctx)
	}
}

// TestForeignPeerCallsBack stops a node whose order is called back through a peer that drops the token: on another object,
// or on the busy one that takes the orders.
func TestForeignPeerCallsBack(t *testing.T) {
	for _, target := range []string{"stock", "orders"} {
		t.Run(target, func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				var callBack call
				one, peer, callPeer := s.startForeign(&callBack)
				s.serve(one, "stock", 0, nil)
				s.must(vatwork.Publish(s.Context(), one, "orders", greeting.GreeterFunc(func(ctx context.Context, text string) (string, error) {
					if vat.Go(ctx); text == "callback" {
						return "", nil
					}
					time.Sleep(2 * time.Second)
					return "", callPeer(ctx)
				})))
				g, err := vatwork.Lookup[greeting.Greeter](s.Context(), peer, target)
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

// TestForeignPeerIsRefused shows that the node guesses only while its work waits for another vat.
func TestForeignPeerIsRefused(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, peer, _ := s.startForeign(nil)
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
