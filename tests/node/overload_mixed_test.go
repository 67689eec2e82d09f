package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/rooms/roomapi"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// These tests are about what shedding takes for an overload, and about receivers that also have other work.

// TestSheddingForMethodsThatGiveUp overloads methods that keep a part of their caller's timeout in reserve.
func TestSheddingForMethodsThatGiveUp(t *testing.T) {
	longtests.Extra(t)
	for name, c := range map[string]struct {
		reserve     time.Duration
		hasFastPath bool // Every other call succeeds at once.
	}{
		"short reserve":      {reserve: 3 * time.Millisecond},
		"long reserve":       {reserve: 260 * time.Millisecond},
		"some calls succeed": {reserve: 20 * time.Millisecond, hasFastPath: true},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				host, calls, queries := sim.Start("host"), 0, 0
				x := serveAs(t, sim, "actor", host, host, func(ctx context.Context, _ string) error {
					if calls++; c.hasFastPath && calls%2 == 0 {
						return nil
					}
					deadline, _ := ctx.Deadline()
					ctx, cancel := context.WithDeadline(ctx, deadline.Add(-c.reserve))
					defer cancel()
					if clock.Sleep(ctx, 20*time.Millisecond) {
						queries++
						return nil
					}
					return fmt.Errorf("query: %w", ctx.Err())
				})
				callAtRandom(t, 250, 10*time.Second, func(ctx context.Context) error { _, err := x.Greet(ctx, ""); return err })
				check(t, errorOf(x.Greet(within(t, time.Minute), ""))) // after all others
				if queries < 450 {
					t.Errorf("%d queries have finished in 10 seconds, want nearly 500", queries)
				}
			})
		})
	}
}

// Errors near the deadline are no sign of overload if they are the method's ordinary answers.
func TestOrdinaryErrorsDontStartShedding(t *testing.T) {
	for name, fails := range map[string]func(call int) bool{
		"all calls":       func(int) bool { return true },
		"every other":     func(call int) bool { return call%2 == 0 },
		"the later calls": func(call int) bool { return call > 170 }, // as when a show is sold out
	} {
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			host, calls := sim.Start("host"), 0
			x := serveAs(t, sim, "actor", host, host, func(context.Context, string) error {
				time.Sleep(4 * time.Millisecond)
				if calls++; fails(calls) {
					return errors.New("no such user")
				}
				return nil
			})
			greet := func(ctx context.Context) error { _, err := x.Greet(ctx, ""); return err }
			for range 240 {
				go greet(within(t, time.Second))
			}
			if sent, _ := callAtRandom(t, 150, 2*time.Second, greet); calls != 240+sent {
				t.Errorf("with errors for %s, %d of %d calls have run", name, calls, 240+sent)
			}
		})
	}
}

// A long poll that has waited in the mailbox expires while other calls are queued. They all fit their deadlines.
func TestLongPollDoesntStartShedding(t *testing.T) {
	for name, c := range map[string]struct {
		polls      int
		isDetached bool
	}{"one": {1, true}, "many": {30, true}, "blocking": {1, false}} {
		t.Run(name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				host := sim.Start("host")
				x := serveAs(t, sim, "actor", host, host, func(ctx context.Context, name string) error {
					if d, err := time.ParseDuration(name); err == nil {
						time.Sleep(d)
						return nil
					}
					if c.isDetached {
						vat.Go(ctx)
					}
					<-ctx.Done()
					return ctx.Err()
				})
				go x.Greet(t.Context(), "450ms")
				for range c.polls {
					time.Sleep(time.Millisecond)
					go x.Greet(within(t, time.Second), "poll")
				}
				time.Sleep(900 * time.Millisecond)
				go x.Greet(t.Context(), "500ms")
				sent, answered := callAtRandom(t, 100, time.Second, func(ctx context.Context) error { return errorOf(x.Greet(ctx, "1ms")) })
				if answered != sent {
					t.Errorf("%d of %d short calls were answered", answered, sent)
				}
			})
		})
	}
}

// An importedTable takes rows as one-way messages, and answers queries.
type importedTable struct {
	roomapi.RoomServer
	row, query time.Duration
	random     *rand.Rand
}

func (x importedTable) Remind(context.Context, string, float64) error {
	time.Sleep(time.Duration(x.random.Float64() * 2 * float64(x.row)))
	return nil
}

func (x importedTable) Read(context.Context, uint32) ([]string, error) {
	time.Sleep(x.query)
	return nil, nil
}

// TestSheddingBesideMessages queries an actor that spends most of its time on messages, which can't be shed.
func TestSheddingBesideMessages(t *testing.T) {
	longtests.Extra(t)
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		row, pause, query time.Duration // pause is between two rows
		workers           int
		delay             time.Duration // of the network; 0 for a local caller
		perSecond         float64
		want              int // answers in 10 seconds
	}{
		// The queue takes 0.9 seconds, and a few queries are too late. Shedding others wouldn't shorten it.
		"full mailbox": {row: 905 * time.Microsecond, query: ms, workers: 1, perSecond: 60, want: 450},
		"full pool":    {row: 4 * 890 * time.Microsecond, query: 4 * ms, workers: 4, perSecond: 60, want: 450},
		// The rows leave time for 20 queries a second, whose answers need a margin.
		"real overload": {row: 8 * ms, pause: 10 * ms, query: 10 * ms, workers: 1, delay: 50 * ms, perSecond: 80, want: 200},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				host, seed := sim.Start("host"), uint64(0)
				x := must(vat.SpawnPool[roomapi.Room](host.Vat(), c.workers, roomapi.RoomMethods,
					func(context.Context, vat.Actor) (roomapi.RoomServer, error) {
						seed++
						return importedTable{row: c.row, query: c.query, random: rand.New(rand.NewPCG(seed, 1))}, nil
					}))
				if c.delay > 0 {
					check(t, vatwork.Publish(t.Context(), host, "table", x))
					x = vatwork.Find[roomapi.Room](sim.Start("caller"), "table")
					check(t, errorOf(x.Read(t.Context(), 0)))
					sim.Degrade(0, c.delay)
				}
				importing := within(t, 11*time.Second)
				go func() {
					for x.Remind(vat.OneWay(importing), "row", 0) == nil {
						time.Sleep(c.pause)
					}
				}()
				sent, answered := callAtRandom(t, c.perSecond, 10*time.Second, func(ctx context.Context) error { return errorOf(x.Read(ctx, 0)) })
				if t.Logf("%d of %d queries were answered", answered, sent); answered < c.want {
					t.Errorf("want %d answers", c.want)
				}
				time.Sleep(5 * time.Second)
			})
		})
	}
}

// callAtRandom makes calls with a timeout of a second at random times, and waits for them.
func callAtRandom(t *testing.T, perSecond float64, d time.Duration, call func(context.Context) error) (sent, answered int) {
	random, outcomes := rand.New(rand.NewPCG(5, 6)), make(chan error)
	for began := time.Now(); time.Since(began) < d; sent++ {
		time.Sleep(time.Duration(random.ExpFloat64() / perSecond * 1e9))
		go func() { outcomes <- call(within(t, time.Second)) }()
	}
	for range sent {
		if <-outcomes == nil {
			answered++
		}
	}
	return sent, answered
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func errorOf[T any](_ T, err error) error { return err }
