package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// A slowMove has a name at a former host, whose object is slow for the value 1. Each object records the values that it begins.
type slowMove struct {
	t      *testing.T
	sim    *nodetest.Simulation
	former *vatwork.Node

	mu    sync.Mutex
	begun []uint32
}

type updateFunc func(context.Context, uint32) error

func (f updateFunc) Update(ctx context.Context, n uint32) error { return f(ctx, n) }

func (m *slowMove) update(takes time.Duration) updateFunc {
	return func(_ context.Context, n uint32) error {
		m.mu.Lock()
		m.begun = append(m.begun, n)
		m.mu.Unlock()
		if n == 1 {
			time.Sleep(takes)
		}
		return nil
	}
}

// startSlowMove publishes a plain object, an actor or a pool as the only member of its role.
func startSlowMove(t *testing.T, sim *nodetest.Simulation, kind string, takes time.Duration, role vatwork.PublishOption) *slowMove {
	m := &slowMove{t: t, sim: sim, former: sim.Start("former")}
	sim.Start("sender")
	sim.Start("next")
	x, err := ticker.NewSubscriber(m.update(takes)), error(nil)
	create := func() ticker.SubscriberServer { return m.update(takes) }
	switch kind {
	case "actor":
		x, err = vat.Spawn[ticker.Subscriber](m.former.Vat(), ticker.SubscriberMethods, create)
	case "pool":
		x, err = vat.SpawnPool[ticker.Subscriber](m.former.Vat(), 1, ticker.SubscriberMethods,
			func(context.Context, vat.Actor) (ticker.SubscriberServer, error) { return create(), nil })
	}
	check(t, err)
	check(t, vatwork.Publish(t.Context(), m.former, "price", x, role))
	return m
}

func (m *slowMove) find(at string) ticker.Subscriber {
	x := vatwork.Find[ticker.Subscriber](m.sim.Node(at), "price")
	check(m.t, vatwork.Ready(m.t.Context(), x))
	check(m.t, x.Update(m.t.Context(), 0))
	return x
}

func (m *slowMove) publishNext(role vatwork.PublishOption) {
	check(m.t, vatwork.Publish(m.t.Context(), m.sim.Node("next"), "price", ticker.NewSubscriber(m.update(0)), role))
	time.Sleep(500 * time.Millisecond)
}

// send makes one-way calls with a range of values.
func (m *slowMove) send(x ticker.Subscriber, from, to uint32) {
	for n := from; n <= to; n++ {
		check(m.t, x.Update(vat.OneWay(m.t.Context()), n))
	}
}

// wantBegun waits for all objects, and checks the values other than 0.
func (m *slowMove) wantBegun(want ...uint32) {
	m.t.Helper()
	time.Sleep(2 * time.Minute)
	m.mu.Lock()
	defer m.mu.Unlock()
	if got := slices.DeleteFunc(m.begun, func(n uint32) bool { return n == 0 }); !slices.Equal(got, want) {
		m.t.Errorf("the calls began in the order %v, want %v", got, want)
	}
}

func TestMoveWaitsForBusyHost(t *testing.T) {
	t.Run("a member returns", func(t *testing.T) {
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			m := startSlowMove(t, sim, "plain", 2500*time.Millisecond, vatwork.AsStandby())
			x := m.find("sender")
			m.send(x, 1, 2)
			m.publishNext(vatwork.InGroup())
			check(t, x.Update(t.Context(), 3))
			m.wantBegun(1, 2, 3)
		})
	})
	t.Run("the host stops", func(t *testing.T) { // A call can be retried, but a message can't.
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			m := startSlowMove(t, sim, "actor", 8*time.Second, vatwork.InGroup())
			m.publishNext(vatwork.AsStandby())
			x := m.find("sender")
			m.send(x, 1, 2)
			queued := vat.Start(t.Context(), func(ctx context.Context) error { return x.Update(ctx, 100) })
			m.send(x, 2, 2)
			closed := make(chan error)
			go func() { closed <- m.former.Close() }()
			time.Sleep(500 * time.Millisecond)
			check(t, x.Update(t.Context(), 3))
			check(t, <-closed)
			if err := queued(); !errors.Is(err, vat.NotRun) {
				t.Errorf("the queued call returned %v, want NotRun", err)
			}
			m.wantBegun(1, 2, 2, 3)
		})
	})
	t.Run("no later call waits", func(t *testing.T) {
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			m := startSlowMove(t, sim, "plain", 20*time.Second, vatwork.AsStandby())
			x := m.find("sender")
			m.send(x, 1, 2)
			m.publishNext(vatwork.InGroup())
			time.Sleep(30 * time.Second)
			check(t, x.Update(t.Context(), 3))
			m.wantBegun(1, 2, 3)
		})
	})
}

// A hung object doesn't block the move. The reference's queued calls are reported and never run, and those of another one stay.
func TestMoveWithdrawsFromHungHost(t *testing.T) {
	for _, kind := range []string{"plain", "actor", "pool"} {
		for _, sender := range []string{"sender", "former"} {
			t.Run(kind+"/"+sender, func(t *testing.T) {
				if kind != "actor" {
					longtests.Extra(t)
				}
				nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
					m := startSlowMove(t, sim, kind, 40*time.Second, vatwork.AsStandby())
					x, bystander := m.find(sender), m.find(sender)
					for range 20 { // Later messages travel in batches.
						m.send(x, 0, 0)
					}
					time.Sleep(time.Second)
					m.send(x, 1, 100)
					queued := vat.Start(t.Context(), func(ctx context.Context) error { return x.Update(ctx, 101) })
					m.send(x, 102, 102)
					m.send(bystander, 1000, 1000)
					m.publishNext(vatwork.InGroup())

					ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
					defer cancel()
					check(t, x.Update(ctx, 103))
					if err := queued(); !errors.Is(err, vat.NotRun) {
						t.Errorf("the queued call returned %v, want NotRun", err)
					}
					m.wantBegun(1, 103, 1000)
					if n := sim.Node(sender).Vat().DeadLetters(); n != 100 {
						t.Errorf("%d messages are dead letters, want 100", n)
					}
				})
			})
		}
	}
}
