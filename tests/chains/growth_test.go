package chains

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/all"
	"github.com/vatwork/vatwork/internal/testutil/all/parts"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/tests/twoparty"
	"github.com/vatwork/vatwork/vat"
)

// A link is an element of a linked list. Open returns one on the next node of a ring.
type link struct {
	twoparty.UploadServer
	place uint32
	next  *twoparty.Upload // creates it
}

func (l link) Open(ctx context.Context) (twoparty.Upload, error) {
	return vat.Give(ctx, l.next.Open(ctx)), nil
}
func (l link) Done(context.Context) (uint32, error) { return l.place, nil }

type linkFactory struct{ link }

func (f linkFactory) Open(ctx context.Context) (twoparty.Upload, error) {
	return vat.Give(ctx, twoparty.NewUpload(f.link)), nil
}

// A counted cluster adds up the messages of its nodes.
type counted struct {
	*nodetest.Simulation
	sent      atomic.Int64
	isProxied bool
}

func (c *counted) start(name string) *vatwork.Node {
	n := c.Start(name, func(cfg *vatwork.Config) { cfg.Logger, cfg.ProxyCalls = slog.New(slog.DiscardHandler), c.isProxied })
	n.Vat().Observe(vat.Observer{Tap: func(e vat.TapEvent) {
		if e.Out {
			c.sent.Add(1)
		}
	}})
	return n
}

// ring returns alice's reference to a link on the first of some nodes.
func (c *counted) ring(t *testing.T, hosts int) twoparty.Upload {
	for i := range hosts {
		n := c.start(fmt.Sprint("host", i))
		next := vatwork.Find[twoparty.Upload](n, fmt.Sprint("links", (i+1)%hosts))
		fixture.Check(t, vatwork.Publish(t.Context(), n, fmt.Sprint("links", i), twoparty.NewUpload(linkFactory{link{place: uint32(i), next: &next}})))
	}
	first := vatwork.Find[twoparty.Upload](c.start("alice"), "links0").Open(t.Context())
	fixture.Must(follow(t.Context(), first, 2*hosts).Done(t.Context())) // connects them
	time.Sleep(time.Second)
	return first
}

func follow(ctx context.Context, x twoparty.Upload, steps int) twoparty.Upload {
	for range steps {
		x = x.Open(ctx)
	}
	return x
}

func TestChainGrowsLinearly(t *testing.T) {
	for _, way := range []struct {
		hosts     int
		isProxied bool
	}{{1, false}, {2, false}, {5, false}, {2, true}} {
		t.Run(fmt.Sprint(way), func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				c := &counted{Simulation: sim, isProxied: way.isProxied}
				first := c.ring(t, way.hosts)
				for _, steps := range []int{10, 101} {
					c.sent.Store(0)
					if place, err := follow(t.Context(), first, steps).Done(t.Context()); err != nil || int(place) != steps%way.hosts {
						t.Fatalf("after %d steps: node %d, and the error %v", steps, place, err)
					}
					time.Sleep(time.Second)
					if n := c.sent.Load(); n > 1000+100*int64(steps) {
						t.Errorf("%d steps have taken %d messages", steps, n)
					}
				}
			})
		})
	}
}

func TestChainEndsWithItsCaller(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		c := &counted{Simulation: sim}
		first := c.ring(t, 2)
		sim.Degrade(0, 20*time.Millisecond)
		go follow(t.Context(), first, 500).Done(t.Context())
		time.Sleep(200 * time.Millisecond)
		sim.Kill(sim.Node("alice"))
		time.Sleep(2 * time.Second)
		c.sent.Store(0)
		if time.Sleep(5 * time.Second); c.sent.Load() > 20 {
			t.Errorf("the hosts still send %d messages in five seconds", c.sent.Load())
		}
	})
}

func TestNamesInCircle(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		c := &counted{Simulation: sim}
		a, b := c.start("a"), c.start("b")
		fixture.Check(t, vatwork.Publish(t.Context(), b, "back", vatwork.Find[twoparty.Upload](b, "front")))
		fixture.Check(t, vatwork.Publish(t.Context(), a, "front", vatwork.Find[twoparty.Upload](a, "back")))
		sim.Degrade(0, 5*time.Millisecond)
		x := vatwork.Find[twoparty.Upload](a, "front")
		_, err := x.Done(t.Context())
		fixture.WantError(t, err, "goes in a circle")
		fixture.Check(t, x.Feed(vat.OneWay(t.Context()), twoparty.Upload{}))
		fixture.Check(t, x.Write(t.Context(), 1))
		fixture.WantError(t, x.WaitStreaming(t.Context()), "goes in a circle")
		time.Sleep(5 * time.Second)
		c.sent.Store(0)
		if time.Sleep(5 * time.Second); c.sent.Load() > 20 {
			t.Errorf("the nodes still send %d messages in five seconds", c.sent.Load())
		}
	})
}

// A store opens uploads, and takes a list of them.
type store struct{ all.ShopServer }

func (store) Open(ctx context.Context, _ string) (all.Shop, error) {
	return vat.Give(ctx, all.NewShop(store{})), nil
}
func (store) Send(context.Context, []byte) error { return nil }
func (store) Lend(context.Context, []parts.Lamp) (parts.Lamp, uint32, []parts.Lamp, error) {
	return parts.Lamp{}, 0, nil, nil
}

func TestPassingOpenUploadsIsLinear(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		const count = 100
		c, ctx := &counted{Simulation: sim}, t.Context()
		fixture.Check(t, vatwork.Publish(ctx, c.start("host"), "store", all.NewShop(store{})))
		s := fixture.Must(vatwork.Lookup[all.Shop](ctx, c.start("caller"), "store"))
		sim.Degrade(0, time.Millisecond)
		var uploads []parts.Lamp
		for range count {
			u := s.Open(ctx, "")
			fixture.Check(t, u.Resolve(ctx))
			uploads = append(uploads, parts.Lamp(u))
		}
		c.sent.Store(0)
		for _, u := range uploads {
			fixture.Check(t, all.Shop(u).Send(ctx, nil))
		}
		_, wait := s.Lend(ctx, uploads)
		if _, _, err := wait(); err != nil || c.sent.Load() > 10*count {
			t.Errorf("passing %d uploads has taken %d messages: %v", count, c.sent.Load(), err)
		}
	})
}
