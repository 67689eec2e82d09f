package node

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// A desk takes subscriptions, and records the updates that it begins.
type desk struct {
	topic vat.Topic[uint32]
	pause time.Duration
	begin func(uint32)
}

func (d *desk) Subscribe(ctx context.Context, s ticker.Subscriber) error {
	return d.topic.Subscribe(ctx, s.Update)
}

func (d *desk) Update(_ context.Context, n uint32) error {
	d.begin(n)
	time.Sleep(d.pause)
	return nil
}

func deskMethods(all []ref.Method, d *desk) []ref.Method {
	return ticker.TickerMethods(ticker.SubscriberMethods(all, d), d)
}

// A reference moves while the limit on its calls is reached. Its calls stay in order, and its subscription ends.
func TestMoveAtALimit(t *testing.T) {
	const queued = 4
	for name, c := range map[string]struct {
		admission actors.Admission
		limits    vat.Limits
		terms     []vat.Term
	}{
		"mailbox":          {admission: actors.Admission{Calls: queued}},
		"calls of a peer":  {limits: vat.Limits{Calls: queued + 1}},
		"narrowed calls":   {terms: []vat.Term{vat.MaxCalls(queued + 1)}},
		"narrowed methods": {terms: []vat.Term{vat.Only(deskMethods)}},
	} {
		for _, caller := range []string{"host", "client"} {
			t.Run(name+"/"+caller, func(t *testing.T) {
				nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
					var mu sync.Mutex
					var begun []uint32
					begin := func(n uint32) {
						mu.Lock()
						defer mu.Unlock()
						begun = append(begun, n)
					}
					ctx, host := t.Context(), sim.Start("host", func(cfg *vatwork.Config) { cfg.Limits = c.limits })
					sim.Start("client")
					publish := func() {
						x, err := vat.Spawn[ticker.Ticker](host.Vat(), deskMethods,
							func() *desk { return &desk{pause: 500 * time.Millisecond, begin: begin} }, vat.Admitting(c.admission))
						check(t, err)
						if c.terms != nil {
							x, _, err = vat.Narrow(ctx, host.Vat(), x, c.terms...)
							check(t, err)
						}
						check(t, vatwork.Publish(ctx, host, "desk", x))
					}
					publish()
					x := vatwork.Find[ticker.Ticker](sim.Node(caller), "desk")
					subscription := subscribe(t, x)
					var waits []func() error
					for n := range uint32(queued + 1) {
						if n == queued {
							time.Sleep(100 * time.Millisecond)
							publish()
							time.Sleep(100 * time.Millisecond)
						}
						waits = append(waits, vat.Start(ctx, func(ctx context.Context) error { return ticker.Subscriber(x).Update(ctx, n) }))
					}
					for _, wait := range waits {
						check(t, wait())
					}
					mu.Lock()
					defer mu.Unlock()
					if !slices.IsSorted(begun) {
						t.Errorf("the calls began in the order %v", begun)
					}
					if subscription.Load() == nil {
						t.Error("the subscription is still open at the former object")
					}
				})
			})
		}
	}
}

func TestSubscriptionEndsBehindALongMethod(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, host := t.Context(), sim.Start("host")
		old, err := vat.Spawn[ticker.Subscriber](host.Vat(), deskMethods, func() *desk { return &desk{pause: 2 * time.Minute, begin: func(uint32) {}} })
		check(t, err)
		check(t, vatwork.Publish(ctx, host, "desk", old))
		subscription := subscribe(t, vatwork.Find[ticker.Ticker](sim.Start("client"), "desk"))
		wait := vat.Start(ctx, func(ctx context.Context) error { return old.Update(ctx, 0) })
		check(t, vatwork.Publish(ctx, host, "desk", offer(new(vat.Topic[uint32]))))
		check(t, wait())
		time.Sleep(time.Second)
		if subscription.Load() == nil {
			t.Error("the subscription is still open at the former object")
		}
	})
}

func TestMoveEndsOnlyItsOwnSubscriptions(t *testing.T) {
	for _, caller := range []string{"host", "client"} {
		t.Run(caller, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				ctx, host, third, object := t.Context(), sim.Start("host"), sim.Start("third"), offer(new(vat.Topic[uint32]))
				sim.Start("client")
				node := sim.Node(caller)
				lookup := func(at *vatwork.Node, name string) ticker.Ticker {
					x, err := vatwork.Lookup[ticker.Ticker](ctx, at, name)
					check(t, err)
					return x
				}
				check(t, vatwork.Publish(ctx, host, "stable", object))
				check(t, vatwork.Publish(ctx, host, "next", object))
				moving := vatwork.Find[ticker.Ticker](node, "next")
				check(t, vatwork.Publish(ctx, node, "passed on", moving))

				first, second, passed := subscribe(t, moving), subscribe(t, moving), subscribe(t, lookup(third, "passed on"))
				otherName, fixed := subscribe(t, vatwork.Find[ticker.Ticker](node, "stable")), subscribe(t, lookup(node, "next"))
				check(t, vatwork.Publish(ctx, host, "next", offer(new(vat.Topic[uint32]))))
				time.Sleep(10 * time.Second)
				if ended := []bool{first.Load() != nil, second.Load() != nil, passed.Load() != nil}; slices.Contains(ended, false) {
					t.Errorf("the subscriptions through the reference that moved have ended: %v, want all", ended)
				}
				if otherName.Load() != nil || fixed.Load() != nil {
					t.Error("a subscription through another reference has ended")
				}
			})
		})
	}
}
