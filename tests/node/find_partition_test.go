package node

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

func TestMembersAgreeAfterAPartition(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	for name, c := range map[string]struct {
		skew                       time.Duration // of the second publisher
		firstStops, secondRestarts bool
		winner                     string
	}{
		"dead publisher":           {firstStops: true, winner: "second"},
		"clock behind":             {skew: -time.Hour, winner: "first"},
		"clock behind and restart": {skew: -time.Hour, secondRestarts: true, winner: "first"},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "clock behind" {
				longtests.Extra(t)
			}
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				ctx, third, first, second := t.Context(), sim.Start("third"), sim.Start("first"), sim.Start("second")
				actor, err := vat.Spawn[greeting.Greeter](first.Vat(), greeting.GreeterMethods, func() greeting.GreeterServer { return saying("first") })
				check(t, err)
				check(t, vatwork.Publish(ctx, first, "ledger", actor))
				sim.Partition("first")
				time.Sleep(time.Minute)
				if c.secondRestarts {
					sim.Kill(second)
					second = sim.Start("second")
				}
				machine.SkewClock(second.Vat().Logger(), c.skew)
				check(t, vatwork.Publish(ctx, second, "ledger", saying("second")))
				if c.firstStops {
					check(t, vat.Stop(ctx, first.Vat(), actor, nil))
				}
				sim.Heal()
				sim.Degrade(0, 100*time.Millisecond) // so that an endless exchange fails the test soon
				time.Sleep(2 * time.Minute)
				for _, node := range []*vatwork.Node{first, second, third} {
					wantGreeting(t, vatwork.Find[greeting.Greeter](node, "ledger"), c.winner)
				}
			})
		})
	}
}

// The silent node is also the one that the client asks for names.
func TestClientLeavesASilentMember(t *testing.T) {
	longtests.Extra(t)
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, active, standby := t.Context(), sim.Start("active"), sim.Start("standby")
		sim.Start("third")
		check(t, vatwork.Publish(ctx, active, "ledger", saying("active"), vatwork.InGroup()))
		check(t, vatwork.Publish(ctx, standby, "ledger", saying("standby"), vatwork.AsStandby()))
		check(t, vatwork.Publish(ctx, active, "prices", offer(new(vat.Topic[uint32]))))
		client := sim.Dial("client")
		ledger, subscription := vatwork.Find[greeting.Greeter](client, "ledger"), subscribe(t, vatwork.Find[ticker.Ticker](client, "prices"))
		wantGreeting(t, ledger, "active")

		sim.Partition("client")
		time.Sleep(3 * time.Second)
		sim.Heal()
		time.Sleep(time.Minute)
		if err := subscription.Load(); err != nil {
			t.Fatalf("a quiet subscription at a healthy node ended: %v", *err)
		}

		sim.Partition("active")
		began := time.Now()
		time.Sleep(15*time.Second + time.Millisecond)
		if subscription.Load() == nil {
			t.Error("the subscription is still open")
		}
		wantGreeting(t, ledger, "standby")
		if took := time.Since(began); took > 20*time.Second {
			t.Errorf("the failover took %v", took)
		}
	})
}

// Wherever an outage of ten seconds falls between two heartbeats, a client keeps its connection.
func TestClientsOutlastOutage(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		check(t, vatwork.Publish(t.Context(), sim.Start("server"), "prices", offer(new(vat.Topic[uint32]))))
		subscriptions := map[string]*atomic.Pointer[error]{}
		for i := range 8 {
			name := fmt.Sprint("client", i)
			subscriptions[name] = subscribe(t, vatwork.Find[ticker.Ticker](sim.Dial(name), "prices"))
			time.Sleep(370 * time.Millisecond)
		}
		sim.Partition(slices.Collect(maps.Keys(subscriptions))...)
		time.Sleep(10 * time.Second)
		sim.Heal()
		time.Sleep(time.Minute)
		for name, ended := range subscriptions {
			if err := ended.Load(); err != nil {
				t.Errorf("the subscription of %s has ended: %v", name, *err)
			}
		}
	})
}
