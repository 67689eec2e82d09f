package moves

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
)

const guests = 24

// These methods have no names in a trace.
const (
	drainStatus = "0xd28bd23d7b60111a.2"
	inquiry     = "0xbc30cf988c808d3f.0"
)

func inRoom(t *testing.T, f func(*room)) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) { f(newRoom(t, sim)) })
}

// stopHost stops the room's node, and checks that all subscribers come back without exceeding the limits.
func (r *room) stopHost(limits map[string]int) {
	r.Helper()
	host, subscribers := r.host.Load(), r.subscribers.Load()
	counts := r.measure(func() { r.check(host.Close()) })
	r.Log(counts)
	if got := r.subscribers.Load(); got != subscribers {
		r.Errorf("%d of %d subscribers are back", got, subscribers)
	}
	for what, limit := range limits {
		if counts[what] > limit {
			r.Errorf("%s: %d for %d guests, want at most %d", what, counts[what], guests, limit)
		}
	}
}

// delayRetiring lets the room move before its guests are told to leave its node, as gossip does on a real network.
func (r *room) delayRetiring() {
	r.host.Load().BeforeStop(func(context.Context) { time.Sleep(3 * time.Second) })
}

// TestQuickStop moves the guests and the room at once. Half of the guests may go to the node that doesn't get it, and so need two
// connections.
func TestQuickStop(t *testing.T) {
	inRoom(t, func(r *room) {
		r.invite(guests)
		r.stopHost(map[string]int{
			"connections": guests * 3 / 2, "Directory.lookup": guests, "Grants.open": guests,
			"reads of the state": 4, "reads": 3 * guests, "messages": 115 * guests,
		})
	})
}

// TestRoomLeavesFirst lets the stopping node forward the new subscriptions. The guests then stay with the next host.
func TestRoomLeavesFirst(t *testing.T) {
	inRoom(t, func(r *room) {
		r.invite(guests)
		r.delayRetiring()
		r.stopHost(map[string]int{
			"connections": guests, "Directory.lookup": guests, "Grants.open": guests,
			"reads of the state": 4, "reads": 2*guests + 10, "messages": 115 * guests,
		})
	})
}

// TestFormerGuests checks that guests who have left cost nothing when the remaining one subscribes again.
func TestFormerGuests(t *testing.T) {
	longtests.Extra(t)
	inRoom(t, func(r *room) {
		for i := range guests {
			_, client := r.dial(1 + i)
			r.check(client.Close())
		}
		r.invite(1)
		r.delayRetiring()
		r.stopHost(map[string]int{"Slot.openGrant": 1})
	})
}

// TestIdleGuestsAreAskedRarely stops a node that waits half a second for another one, and so surveys its work about 80 times.
func TestIdleGuestsAreAskedRarely(t *testing.T) {
	longtests.Extra(t)
	inRoom(t, func(r *room) {
		r.invite(guests)
		r.check(vatwork.Publish(r.Context(), r.sim.Start("other"), "slow", api.NewReceiver(subscriber{})))
		go vatwork.Find[api.Receiver](r.host.Load(), "slow").Call(r.Context(), 1500, api.Sender{})
		time.Sleep(time.Second)
		r.stopHost(map[string]int{drainStatus: 40 * guests})
	})
}

// TestNoInquiries moves guests whose markers wait for a slow database. They don't ask what delays those.
func TestNoInquiries(t *testing.T) {
	longtests.Extra(t)
	inRoom(t, func(r *room) {
		r.invite(guests)
		r.host.Load().BeforeStop(func(context.Context) { time.Sleep(500 * time.Millisecond) })
		r.beforeRead.Store(new(func(string) { time.Sleep(time.Second) }))
		r.stopHost(map[string]int{inquiry: guests / 2})
	})
}

// TestRemovalEndsSharedRead presents a link while its object is marked as removed, but still has its rows. Another holder has read
// the object's entry before the removal, and is still waiting for its own row.
func TestRemovalEndsSharedRead(t *testing.T) {
	inRoom(t, func(r *room) {
		links, results := []string{r.grant("early"), r.grant("late")}, make(chan error, 2)
		restore := func(link string) {
			_, err := saved.Restore[api.Receiver](r.Context(), r.host.Load(), link)
			results <- err
		}
		var hasWaited atomic.Bool
		r.beforeRead.Store(new(func(key string) {
			if key != roomEntry && !hasWaited.Swap(true) {
				time.Sleep(time.Second)
			}
		}))
		go restore(links[0])
		time.Sleep(100 * time.Millisecond)
		r.beforeDeletion.Store(new(func() { restore(links[1]) }))
		r.do(func(ctx context.Context) error { return saved.Remove(ctx) })
		for range links {
			if err := <-results; !errors.Is(err, saved.Gone) {
				t.Errorf("Restore returns %v, want Gone", err)
			}
		}
	})
}
