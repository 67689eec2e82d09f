package suite

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// A subject is one system that does one thing in one way.
type subject struct {
	row     Row // without results
	callers int // number of goroutines that call op
	procs   int // GOMAXPROCS during the measurement; 0 does not change it
	op      func(context.Context) error
	opOf    func(ctx context.Context, caller int) error // replaces op if each caller needs something of its own
	per     int                                         // how many operations of the row one call of op makes; 0 means 1
	usage   func() (usage, error)                       // of all processes that take part
	// elsewhere, if not nil, replaces callTogether. It runs the calls in a process that usage does not cover, and returns
	// the usage in the round.
	elsewhere func(ctx context.Context, d time.Duration, n int) (round, error)
	// before, if not nil, prepares the next operations, at most slice at a time. The preparation is not measured.
	before func(ctx context.Context, ops int) error
	slice  int
	// whole, if not nil, replaces all of the above: it measures one round of a fixed amount of work.
	whole func(context.Context) (round, error)
	// profile, if not nil, starts profiles of a round.
	profile func() (stop func() error, err error)
	// restart, if not nil, replaces the processes of a system that is known to crash.
	restart func() error

	rounds []round
	err    error
}

// doing returns a copy of s with another Row.Case and op.
func (s subject) doing(what string, op func(context.Context) error) subject {
	s.row.Case, s.op = what, op
	return s
}

// mode returns the Row.Mode for that many callers.
func mode(callers int) string {
	if callers == 1 {
		return "serial"
	}
	return fmt.Sprintf("x%d", callers)
}

// maxOps limits the operations in a slice, and thereby the latencies in memory.
const maxOps = 1 << 22

// maxAttempts is how often a subject that can restart tries one round.
const maxAttempts = 5

// measureWithRestarts is like measure, but repeats a failed round on new processes if s can restart. It reports each such failure.
func (s *subject) measureWithRestarts(ctx context.Context, d time.Duration, report func(error)) error {
	for attempt, done := 1, len(s.rounds); ; attempt++ {
		err := s.measure(ctx, d)
		if err == nil || s.restart == nil || ctx.Err() != nil || attempt == maxAttempts {
			return err
		}
		s.rounds = s.rounds[:done] // A process may have crashed just after the round. Ratios need one round of each subject.
		s.row.Restarts++
		report(err)
		if err := s.restart(); err != nil {
			return err
		}
	}
}

// measure runs s for about d, after a warm-up of a fifth of d. It returns when the processes are idle again.
func (s *subject) measure(ctx context.Context, d time.Duration) error {
	if s.whole != nil {
		r, err := s.whole(ctx)
		s.rounds = append(s.rounds, r)
		return err
	}
	if s.procs > 0 {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(s.procs))
	}
	if _, err := s.run(ctx, d/5); err != nil {
		return err
	}
	stop := func() error { return nil }
	if s.profile != nil {
		var err error
		if stop, err = s.profile(); err != nil {
			return err
		}
	}
	r, err := s.run(ctx, d)
	if err := errors.Join(err, stop()); err != nil {
		return err
	}
	s.rounds = append(s.rounds, r)
	return s.awaitIdle(ctx)
}

// The processes of a subject count as idle if they make fewer than idleAllocs allocations within idleTime. Some are allowed,
// because reading their usage also allocates.
const (
	idleTime    = 10 * time.Millisecond
	idleAllocs  = 300
	maxIdleWait = time.Second
)

// awaitIdle waits until the processes are idle, for at most maxIdleWait. Some systems keep working after they have returned
// results: go-capnp sends Finishes for up to half a second after 64 callers. Without the wait, that work would count for the
// next subject.
func (s *subject) awaitIdle(ctx context.Context) error {
	last, err := s.usage()
	for end := time.Now().Add(maxIdleWait); err == nil && ctx.Err() == nil && time.Now().Before(end); {
		select {
		case <-time.After(idleTime):
		case <-ctx.Done():
		}
		before := last
		if last, err = s.usage(); last.Mallocs-before.Mallocs < idleAllocs {
			break
		}
	}
	return err
}

// run runs slices of operations until their total time reaches d, and adds them up.
func (s *subject) run(ctx context.Context, d time.Duration) (sum round, err error) {
	for len(sum.Latencies) == 0 || sum.Wall < d {
		n := maxOps
		if s.before != nil {
			n = s.slice
			if err := s.before(ctx, n); err != nil {
				return sum, err
			}
		}
		r, err := s.runSlice(ctx, d-sum.Wall, n)
		if err != nil {
			return sum, err
		}
		sum = round{Usage: sum.Usage.plus(r.Usage), Wall: sum.Wall + r.Wall, Latencies: append(sum.Latencies, r.Latencies...)}
	}
	return sum, nil
}

// runSlice runs operations for about d: at least one, and at most n.
func (s *subject) runSlice(ctx context.Context, d time.Duration, n int) (round, error) {
	before, err := s.usage()
	if err != nil {
		return round{}, err
	}
	calls := s.callTogether
	if s.elsewhere != nil {
		calls = s.elsewhere
	}
	r, err := calls(ctx, d, n)
	if err != nil {
		return round{}, fmt.Errorf("%s: %w", s.row.System, err)
	}
	after, err := s.usage()
	r.Usage = r.Usage.plus(after.minus(before))
	return r, err
}

// callTogether lets all callers call op for about d, at least once and at most n times in total. It returns the wall time
// and the latencies.
func (s *subject) callTogether(ctx context.Context, d time.Duration, n int) (round, error) {
	var left atomic.Int64
	left.Store(int64(n))
	latencies := make([][]time.Duration, s.callers)
	start := time.Now()
	end := start.Add(d)
	var all errgroup.Group
	for i := range s.callers {
		all.Go(func() error {
			op := s.op
			if s.opOf != nil {
				op = func(ctx context.Context) error { return s.opOf(ctx, i) }
			}
			last := time.Now()
			for left.Add(-1) >= 0 {
				if err := op(ctx); err != nil {
					return err
				}
				now := time.Now()
				latencies[i] = append(latencies[i], now.Sub(last))
				if last = now; now.After(end) {
					break
				}
			}
			return nil
		})
	}
	err := all.Wait()
	wall := time.Since(start)
	return round{Wall: wall, Latencies: slices.Concat(latencies...)}, err
}
