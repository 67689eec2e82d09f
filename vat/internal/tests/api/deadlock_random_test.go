package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// A style is how a method in a random wait graph makes its calls.
type style int

const (
	plainCall   style = iota
	startedCall       // with vat.Start
	timedCall
	canceledCall // by a timer
	hedgedCalls  // The first to return cancels the others.
	groupedCalls // as with an errgroup, in which another task fails
	joinedCalls  // as with a sync.WaitGroup
	numStyles
)

// A waiter is a method in a random wait graph. Each runs on an actor of its own, whose turn it takes at the start.
type waiter struct {
	at       string
	callsGo  bool
	style    style
	start    time.Duration // before it makes its calls
	limit    time.Duration // of its style
	deadline time.Duration // of its own caller; 0 for none
	waits    []*wait
	outer    outcome
}

// A wait is a waiter's call on the actor of another one.
type wait struct {
	to           int
	via          string // the vat of a method that passes the call on, or ""
	isBackground bool
	ref          greeting.Greeter
	outcome
}

type outcome struct {
	err     error
	isStuck bool // It was still waiting at the horizon.
}

const horizon = 14 * time.Second // All timeouts have expired by then.

// TestRandomWaitGraphs runs each graph of methods in three vats twice: without the detector, and with it. No call may
// fail that finishes without it. A cycle of plain calls loses exactly one, and each cycle that remains is in the log.
func TestRandomWaitGraphs(t *testing.T) {
	longtests.Extra(t)
	counts := map[string]int{}
	for seed := range longtests.Pick[uint64](30, 1000) {
		off, _ := runWaitGraph(t, seed, false)
		on, cycles := runWaitGraph(t, seed, true)
		if err := compareWaitGraphs(off, on, cycles, counts); err != nil {
			t.Fatalf("seed %d: %v; the log has %q", seed, err, cycles)
		}
	}
	if t.Log(counts); len(counts) < 4 {
		t.Errorf("the graphs lack some kinds of cycles: %v", counts)
	}
}

func newWaitGraph(r *rand.Rand) []*waiter {
	vats := []string{"one", "two", "three"}
	upTo := func(d time.Duration) time.Duration { return time.Duration(1 + r.Int64N(int64(d))) }
	all := make([]*waiter, 1+r.IntN(7))
	for i := range all {
		x := &waiter{at: vats[r.IntN(3)], callsGo: r.IntN(8) == 0, start: upTo(time.Second), limit: upTo(9 * time.Second)}
		if r.IntN(3) > 0 {
			x.style = style(r.IntN(int(numStyles)))
		}
		if r.IntN(5) == 0 {
			x.deadline = time.Second + upTo(9*time.Second)
		}
		foreground := 1
		if x.style >= hedgedCalls {
			foreground = 2
		} else if r.IntN(8) == 0 {
			foreground = 0
		}
		for n := range foreground + r.IntN(4)/3 {
			w := &wait{to: r.IntN(len(all)), isBackground: n >= foreground}
			if r.IntN(4) == 0 {
				w.via = vats[r.IntN(3)]
			}
			x.waits = append(x.waits, w)
		}
		all[i] = x
	}
	return all
}

// cycleLog collects the cycles in the logs of vats.
type cycleLog struct {
	mu     sync.Mutex
	cycles []string
}

func (l *cycleLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, cycle, ok := strings.Cut(string(line), " cycle="); ok {
		l.cycles = append(l.cycles, cycle)
	}
	return len(line), nil
}

func (l *cycleLog) attach(cfg *vat.Config, _ *transport.Config) {
	cfg.Logger = slog.New(slog.NewTextHandler(l, nil))
}

func (l *cycleLog) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.cycles)
}

func runWaitGraph(t *testing.T, seed uint64, detects bool) (all []*waiter, cycles []string) {
	engine.SkipsDeadlockChecks.Store(!detects)
	defer engine.SkipsDeadlockChecks.Store(false)
	r, log := rand.New(rand.NewPCG(seed, 0)), new(cycleLog)
	all = newWaitGraph(r)
	inHall(t, func(h *hall) {
		for _, name := range []string{"one", "two", "three"} {
			h.start(name, log.attach)
		}
		var began time.Time
		var running sync.WaitGroup
		ended := func(err error) outcome { return outcome{err, time.Since(began) >= horizon} }
		objects := make([]greeting.Greeter, len(all))
		for i, x := range all {
			objects[i] = h.spawn(x.at, fmt.Sprint("w", i), func(ctx context.Context, name string) (string, error) {
				if name == "outer" {
					defer running.Done()
					x.run(ctx, &running, ended)
				}
				return "", nil
			})
		}
		for i, x := range all {
			for j, w := range x.waits {
				to, at := objects[w.to], all[w.to].at
				if w.via != "" {
					next := h.give(to, at, w.via)
					to, at = h.spawn(w.via, fmt.Sprint("via", i, "-", j), next.Greet), w.via
				}
				w.ref = h.give(to, at, x.at)
			}
		}
		synctest.Wait()
		h.eachLink(func(l *transport.Link) { l.Delay(time.Duration(r.IntN(10))*time.Millisecond, nil) })
		began = time.Now()
		ctx, cancel := context.WithCancel(h.Context())
		for i, x := range all {
			running.Add(1)
			running.Go(func() {
				ctx := ctx
				if x.deadline != 0 {
					var stop func()
					ctx, stop = context.WithTimeout(ctx, x.deadline)
					defer stop()
				}
				x.outer = ended(greetErr(ctx, objects[i], "outer"))
			})
		}
		time.Sleep(horizon)
		cancel()
		running.Wait()
		h.undelay()
	})
	return all, log.all()
}

// run is the method of x. running counts the calls that outlive it.
func (x *waiter) run(ctx context.Context, running *sync.WaitGroup, ended func(error) outcome) {
	if x.callsGo {
		vat.Go(ctx)
	}
	time.Sleep(x.start)
	defer time.Sleep(200 * time.Millisecond) // So its cancellations arrive before its turn ends.
	background := context.WithoutCancel(ctx)
	switch x.style {
	case timedCall:
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, x.limit)
		defer cancel()
	case canceledCall, groupedCalls, hedgedCalls:
		var cancel func()
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		if x.style != hedgedCalls {
			defer time.AfterFunc(x.limit, cancel).Stop()
		}
	}
	call := func(ctx context.Context, w *wait) error {
		w.outcome = ended(greetErr(ctx, w.ref, "inner"))
		return nil
	}
	returned := make(chan error, len(x.waits))
	for _, w := range slices.Backward(x.waits) {
		switch {
		case w.isBackground:
			running.Go(func() { _ = call(background, w) })
		case x.style >= hedgedCalls:
			running.Go(func() { returned <- call(ctx, w) })
		case x.style == startedCall:
			_ = vat.Start(ctx, func(ctx context.Context) error { return call(ctx, w) })()
		default:
			_ = call(ctx, w)
		}
	}
	if x.style >= hedgedCalls {
		<-returned
	}
	if x.style > hedgedCalls {
		<-returned
	}
}

// stuckCycle returns the waiters that share a cycle of stuck calls with waiter i, in order.
func stuckCycle(all []*waiter, i int) (members []int) {
	reaches := func(from, to int) bool {
		seen := map[int]bool{}
		for next := []int{from}; len(next) > 0; next = next[1:] {
			for _, w := range all[next[0]].waits {
				if w.isStuck && !w.isBackground && !seen[w.to] {
					seen[w.to], next = true, append(next, w.to)
				}
			}
		}
		return seen[to]
	}
	for j := range all {
		if reaches(i, j) && reaches(j, i) {
			members = append(members, j)
		}
	}
	return members
}

// compareWaitGraphs checks the run with the detector against the one without, and counts the kinds of cycles.
func compareWaitGraphs(off, on []*waiter, cycles []string, counts map[string]int) error {
	finished := func(o outcome) bool { return o.err == nil && !o.isStuck }
	isLogged := func(i int) bool {
		return slices.ContainsFunc(cycles, func(c string) bool { return strings.Contains(c, fmt.Sprintf("w%d.", i)) })
	}
	for i, x := range on {
		if finished(off[i].outer) && !finished(x.outer) {
			return fmt.Errorf("the call on %d finishes only without the detector: %v", i, x.outer.err)
		}
		for j, w := range x.waits {
			isVictim, without := errors.Is(w.err, vat.Deadlock), off[i].waits[j].outcome
			if finished(without) && !finished(w.outcome) && (isVictim || x.style != hedgedCalls) { // Another hedge may win.
				return fmt.Errorf("the call of %d on %d finishes only without the detector: %v", i, w.to, w.err)
			}
			if isVictim && !without.isStuck {
				counts["calls that failed before their timeout or cancellation"]++
			} else if finished(w.outcome) && isLogged(i) && finished(without) {
				counts["calls near a logged cycle that finished"]++
			}
		}
		if members := stuckCycle(on, i); len(members) > 0 && members[0] == i {
			if counts["deadlocks that were only logged"]++; !slices.ContainsFunc(members, isLogged) {
				return fmt.Errorf("the deadlock of %v is not in the log", members)
			}
		}
		members := stuckCycle(off, i)
		if len(members) == 0 || members[0] != i || slices.ContainsFunc(members, func(j int) bool { return off[j].style > startedCall }) {
			continue
		}
		victims := 0
		for _, j := range members {
			if errors.Is(on[j].waits[0].err, vat.Deadlock) {
				victims++
			}
		}
		if counts["deadlocks that were broken"]++; victims != 1 || !slices.ContainsFunc(members, isLogged) {
			return fmt.Errorf("the deadlock of %v has lost %d calls, want one, and a line in the log", members, victims)
		}
	}
	return nil
}
