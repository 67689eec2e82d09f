package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const maxPause = time.Second // a readiness check's wait for the next startup step, before Node.Run; beyond: the program counts as started

// A Startup tracks the steps that a program takes between vatwork.Start and Node.Run, such as saved.Serve.
//
// Only Run says that no more steps will follow, so a check between two steps waits for the next step or for Run.
// Programs need not call Run, so that wait ends maxPause after the last step.
type Startup struct {
	mu        sync.Mutex
	pending   []*step
	failed    map[string]bool // steps whose last attempt has failed, by name
	isRunning bool            // Run was called
	changedAt time.Time
	changed   chan struct{} // closed and replaced by each change
}

type step struct {
	name      string
	isStandby atomic.Bool
}

type (
	startupKey struct{}
	stepKey    struct{}
)

// NewStartup returns the Startup of a node that has just started, and a context through which BeginStep finds it.
func NewStartup(node context.Context) (*Startup, context.Context) {
	s := &Startup{failed: map[string]bool{}, changedAt: time.Now(), changed: make(chan struct{})}
	return s, context.WithValue(node, startupKey{}, s)
}

// StartupOf returns the Startup in a node's context.
func StartupOf(node context.Context) *Startup { return node.Value(startupKey{}).(*Startup) }

// BeginStep makes a node unready until end is called with the step's result. node is the node's context. The step must
// run with the returned context.
func BeginStep(ctx, node context.Context, name string) (_ context.Context, end func(error)) {
	s, x := StartupOf(node), &step{name: name}
	s.change(func() { s.pending = append(s.pending, x) })
	return context.WithValue(ctx, stepKey{}, x), func(err error) {
		s.change(func() {
			s.pending = slices.DeleteFunc(s.pending, func(other *step) bool { return other == x })
			if err != nil {
				s.failed[name] = true
			} else {
				delete(s.failed, name)
			}
		})
	}
}

// SetStandby reports whether the step with ctx reaches its database, and only waits for another node to fail. A standby
// is ready: otherwise a rolling upgrade would wait for it forever.
func SetStandby(ctx context.Context, isStandby bool) {
	if x, isStep := ctx.Value(stepKey{}).(*step); isStep {
		x.isStandby.Store(isStandby)
	}
}

// Finish records that the program has called Run. It has then chosen to go on without the steps that have failed.
func (s *Startup) Finish() { s.change(func() { s.isRunning = true }) }

func (s *Startup) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	close(s.changed)
	s.changed, s.changedAt = make(chan struct{}), time.Now()
}

// Check returns why the program has not finished starting, or nil.
func (s *Startup) Check() error {
	for {
		wait, changed, err := s.state()
		if err != nil || wait <= 0 {
			return err
		}
		select {
		case <-changed:
		case <-time.After(wait):
		}
	}
}

// state returns the result of Check, or how long to wait for a change.
func (s *Startup) state() (wait time.Duration, changed <-chan struct{}, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.pending {
		if !x.isStandby.Load() {
			return 0, nil, fmt.Errorf("the node is starting: %s has not returned", x.name)
		}
	}
	switch {
	case s.isRunning:
		return 0, nil, nil
	case len(s.failed) > 0: // The error itself may reveal the database's address.
		return 0, nil, fmt.Errorf("%s has failed", slices.Min(slices.Collect(maps.Keys(s.failed))))
	}
	return maxPause - time.Since(s.changedAt), s.changed, nil
}
