package workers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// A group has members that publish under the name "pool", and a node "front" that calls them.
type group struct {
	*testing.T
	*nodetest.Simulation
	front *vatwork.Node
}

func quiet(c *vatwork.Config) { c.Logger = slog.New(slog.DiscardHandler) }

func simulateGroup(t *testing.T, f func(g *group)) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) { f(&group{t, sim, sim.Start("front", quiet)}) })
}

// addPickers starts members whose method is pick.
func (g *group) addPickers(pick func(ctx context.Context, at *vatwork.Node) (Worker, error), names ...string) Picker {
	for _, name := range names {
		g.Deploy(name, func(ctx context.Context, n *vatwork.Node) error {
			return vatwork.Publish(ctx, n, "pool", PickerFunc(func(ctx context.Context) (Worker, error) { return pick(ctx, n) }), vatwork.InGroup())
		}, quiet)
	}
	p := vatwork.FindBalanced[Picker](g.front, "pool")
	time.Sleep(10 * time.Second)
	return p
}

func spawnWorker(ctx context.Context, at *vatwork.Node, options ...vat.SpawnOption) (Worker, error) {
	x, err := vat.Spawn[Worker](at.Vat(), WorkerMethods, func() WorkerServer { return worker(at.Name()) }, options...)
	return vat.Give(ctx, x), err
}

func pickWorker(ctx context.Context, at *vatwork.Node) (Worker, error) { return spawnWorker(ctx, at) }

func (g *group) nameOf(w Worker) string {
	g.Helper()
	name, err := w.Work(g.Context(), 0)
	fixture.Check(g.T, err)
	return name
}

func TestHeldObjectsAreLoad(t *testing.T) {
	simulateGroup(t, func(g *group) {
		pool := g.addPickers(pickWorker, "a", "b", "c")
		held := map[string][]Worker{}
		pick := func() string {
			w := pool.Pick(g.Context())
			name := g.nameOf(w)
			held[name] = append(held[name], w)
			return name
		}
		for range 9 {
			pick()
		}
		if len(held["a"]) != 3 || len(held["b"]) != 3 {
			g.Fatalf("a has %d of 9 objects, and b %d", len(held["a"]), len(held["b"]))
		}
		for _, w := range held["b"] {
			w.Release()
		}
		time.Sleep(time.Second)
		if got := pick() + pick() + pick(); got != "bbb" {
			g.Errorf("after the release of b's objects, the next ones are on %q", got)
		}
	})
}

func TestBalancedResultsAreHandedOff(t *testing.T) {
	simulateGroup(t, func(g *group) {
		pool := g.addPickers(pickWorker, "a", "b")
		router := PickerFunc(func(ctx context.Context) (Worker, error) { return pool.Pick(vat.Tail(ctx)), nil })
		fixture.Check(g.T, vatwork.Publish(g.Context(), g.front, "router", router))
		user := g.Start("user", quiet)
		w := vatwork.Find[Picker](user, "router").Pick(g.Context())
		name := g.nameOf(w)
		time.Sleep(time.Second)
		g.Kill(g.front)
		if g.nameOf(w) != name || vat.HostOf(user.Vat(), w) != g.Node(name).Vat().ID() {
			g.Errorf("the user doesn't call %s directly", name)
		}
	})
}

// A lagging worker takes factor times as long as it was asked to.
type lagging struct {
	worker
	factor uint32
}

func (l lagging) Work(ctx context.Context, millis uint32) (string, error) {
	vat.Go(ctx)
	select {
	case <-time.After(time.Duration(millis*l.factor) * time.Millisecond):
		return string(l.worker), nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// TestSlowMemberIsSkipped has one slow member among four. The times are virtual.
func TestSlowMemberIsSkipped(t *testing.T) {
	const usual, calls = 10 * time.Millisecond, 3200
	for _, factor := range []uint32{10, 1e6} {
		for _, callers := range []int{1, 4, 32} {
			t.Run(fmt.Sprintf("factor=%d,callers=%d", factor, callers), func(t *testing.T) {
				simulateGroup(t, func(g *group) {
					for name, factor := range map[string]uint32{"a": 1, "b": 1, "c": 1, "d": factor} {
						fixture.Check(g.T, vatwork.Publish(g.Context(), g.Start(name, quiet), "pool", NewWorker(lagging{worker(name), factor}), vatwork.InGroup()))
					}
					pool := vatwork.FindBalanced[Worker](g.front, "pool")
					time.Sleep(10 * time.Second)
					var wg sync.WaitGroup
					took := make([]time.Duration, calls)
					for caller := range callers {
						wg.Go(func() {
							for i := caller; i < calls; i += callers {
								ctx, cancel := context.WithTimeout(g.Context(), time.Second)
								took[i] = timed(func() { _, _ = pool.Work(ctx, uint32(usual.Milliseconds())) })
								cancel()
							}
						})
					}
					wg.Wait()
					slices.Sort(took)
					quick, _ := slices.BinarySearch(took, 2*usual+1)
					if g.Logf("%d of %d calls were slow", calls-quick, calls); calls-quick > calls/100 {
						g.Fail()
					}
				})
			})
		}
	}
}

var errFull = vat.ErrorCode("workers.full")

// A record lists the members that have got a call.
type record struct {
	mu    sync.Mutex
	names []string
}

func (r *record) add(at *vatwork.Node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.names = append(r.names, at.Name())
}

func (r *record) take() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := strings.Join(slices.Sorted(slices.Values(r.names)), "")
	r.names = nil
	return all
}

func TestRefusedCallGoesToOtherMembers(t *testing.T) {
	simulateGroup(t, func(g *group) {
		var asked record
		pool := g.addPickers(func(ctx context.Context, at *vatwork.Node) (Worker, error) {
			if asked.add(at); at.Name() != "b" {
				return Worker{}, fmt.Errorf("pick: %w", vat.Refuse(errFull))
			}
			return spawnWorker(ctx, at)
		}, "a", "b", "c")
		router := PickerFunc(func(ctx context.Context) (Worker, error) { return pool.Pick(vat.Tail(ctx)), nil })
		fixture.Check(g.T, vatwork.Publish(g.Context(), g.front, "router", router))
		user := g.Start("user", quiet)
		for way, p := range map[string]func() Picker{
			"direct":        func() Picker { return pool },
			"tail call":     func() Picker { return vatwork.Find[Picker](user, "router") },
			"new reference": func() Picker { return vatwork.FindBalanced[Picker](user, "pool") },
			"on a member":   func() Picker { return vatwork.FindBalanced[Picker](g.Node("a"), "pool") },
		} {
			for range 4 {
				name, err := p().Pick(g.Context()).Work(g.Context(), 0) // pipelined
				if got := asked.take(); name != "b" || !slices.Contains([]string{"b", "ab", "bc", "abc"}, got) {
					g.Errorf("%s: got %q and %v, after calls at %q", way, name, err, got)
				}
			}
		}
	})
}

func TestCallerGetsLastRefusal(t *testing.T) {
	simulateGroup(t, func(g *group) {
		var asked record
		pool := g.addPickers(func(_ context.Context, at *vatwork.Node) (Worker, error) {
			asked.add(at)
			return Worker{}, vat.Refuse(errFull)
		}, "a", "b", "c")
		err := pool.Pick(g.Context()).Resolve(g.Context())
		if !errors.Is(err, vat.NotRun) || !errors.Is(err, errFull) || !exc.IsType(err, exc.Overloaded) {
			g.Errorf("got %v, want NotRun, overloaded and the reason's code", err)
		}
		if got := asked.take(); got != "abc" {
			g.Errorf("the call went to %q, want each member once", got)
		}
	})
}

func TestPassedOnRefusalIsNone(t *testing.T) {
	for way, pass := range map[string]func(context.Context, Picker) (Worker, error){
		"error":     func(ctx context.Context, p Picker) (Worker, error) { return Worker{}, p.Pick(ctx).Resolve(ctx) },
		"tail call": func(ctx context.Context, p Picker) (Worker, error) { return p.Pick(vat.Tail(ctx)), nil },
		"reference": func(ctx context.Context, p Picker) (Worker, error) { return p.Pick(ctx), nil },
	} {
		simulateGroup(t, func(g *group) {
			full := PickerFunc(func(context.Context) (Worker, error) { return Worker{}, vat.Refuse(errFull) })
			fixture.Check(g.T, vatwork.Publish(g.Context(), g.Start("full", quiet), "full", full))
			var asked record
			pool := g.addPickers(func(ctx context.Context, at *vatwork.Node) (Worker, error) {
				asked.add(at)
				return pass(ctx, vatwork.Find[Picker](at, "full"))
			}, "a", "b")
			err := pool.Pick(g.Context()).Resolve(g.Context())
			if got := asked.take(); len(got) != 1 || errors.Is(err, vat.NotRun) || !errors.Is(err, errFull) {
				g.Errorf("%s: got %v, after calls at %q", way, err, got)
			}
		})
	}
}

// TestRefusedCallKeepsItsParameters passes a callback, which the members that refuse release.
func TestRefusedCallKeepsItsParameters(t *testing.T) {
	simulateGroup(t, func(g *group) {
		for _, name := range []string{"a", "b", "c"} {
			gate := GateFunc(func(ctx context.Context, w Worker) error {
				defer w.Release()
				if name != "c" {
					return vat.Refuse(errFull)
				}
				_, err := w.Work(ctx, 0)
				return err
			})
			fixture.Check(g.T, vatwork.Publish(g.Context(), g.Start(name, quiet), "pool", gate, vatwork.InGroup()))
		}
		pool := vatwork.FindBalanced[Gate](g.front, "pool")
		for range 6 {
			fixture.Check(g.T, pool.Register(g.Context(), NewWorker(worker("callback"))))
		}
	})
}

func TestWithdrawAfterLeavingGroup(t *testing.T) {
	simulateGroup(t, func(g *group) {
		g.addPickers(pickWorker, "a", "b")
		for range 2 {
			fixture.Check(g.T, g.Node("a").Withdraw(g.Context(), "pool"))
		}
	})
}

func TestFailingMemberAttractsNoCalls(t *testing.T) {
	simulateGroup(t, func(g *group) {
		var asked record
		pool := g.addPickers(func(ctx context.Context, at *vatwork.Node) (Worker, error) {
			if asked.add(at); at.Name() != "c" {
				vat.Go(ctx)
				time.Sleep(10 * time.Millisecond)
				return Worker{}, nil
			}
			return Worker{}, errors.New("the database is down")
		}, "a", "b", "c")
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for range 75 {
					_ = pool.Pick(g.Context()).Resolve(g.Context())
				}
			})
		}
		wg.Wait()
		if n := strings.Count(asked.take(), "c"); n > 210 {
			g.Errorf("the failing member of three has got %d of 600 calls", n)
		}
	})
}
