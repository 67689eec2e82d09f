package vat

//lint:file-ignore SA1019 These names are deprecated only for other modules.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/lifecycle/dormant"
	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// stopObjects is step 4: it stops the durable objects and the actors, delivers their last messages, and waits for handoffs.
// Those come last, because a silent peer can use up ctx.
func (s *shutdown) stopObjects(ctx, work context.Context, wasIdle bool) error {
	s.stop.advance(stop.StoppingObjects)
	dropped := s.dead.closed.Load()
	err := s.stopUsers(ctx, work, wasIdle)
	wasIdle = wasIdle && err == nil
	deactivated, isLate := s.stopParticipants(ctx, work)
	err = errors.Join(err, s.stopActors(ctx))
	isDone := s.await(ctx, deactivated, func(now engine.Survey) bool { return now.IsIdle && !s.hasIntroductions() })
	switch dropped = s.dead.closed.Load() - dropped; {
	case !wasIdle: // The work that is left has been counted.
	case !isDone:
		err = errors.Join(err, s.leftover(ctx, s.core.Drain.Admitted.Load()))
	case dropped > 0:
		err = errors.Join(err, fmt.Errorf("%d one-way messages were sent to actors that had stopped: %w", dropped, ErrClosed))
	}
	if err == nil && wasIdle && isLate() { // Otherwise the cause has been counted.
		err = fmt.Errorf("durable objects were still waiting for their database: %w", context.Cause(ctx))
	}
	return err
}

// stopUsers runs the Shutdown methods that may need durable objects, while the node still has its shards. It deactivates the
// objects first, because they may call actors, and then stops the other actors. The error counts the unfinished calls and
// messages, unless the work was cut off earlier.
func (s *shutdown) stopUsers(ctx, work context.Context, wasIdle bool) error {
	if len(s.participants) == 0 {
		return nil
	}
	if wasIdle {
		s.stop.serveOnly(s.core.Drain.StoppingPeers())
	}
	objects, cancel := withHalfReserve(ctx, work)
	defer cancel()
	for _, isRepeat := range []bool{false, true} { // Shutdown methods and goroutines activate some objects again.
		s.local.KeepDormant(isRepeat)
		s.runShutdowns(objects, func() { s.endActors(objects, deactivate) })
		s.await(objects, nil, func(now engine.Survey) bool { return now.IsIdle || !wasIdle && s.local.AwaitedShutdowns() == 0 })
	}
	s.local.KeepDormant(false)
	ctx, cancel = withHalfReserve(ctx, work)
	defer cancel()
	s.runShutdowns(ctx, func() { s.endActors(ctx, stopUnlessDurable) })
	s.await(work, nil, isIdle)
	s.stop.serveOnly(nil)
	defer s.local.KeepDormant(true)
	if !wasIdle || s.await(ctx, nil, s.isRecalled) {
		return nil
	}
	return s.leftover(ctx, s.core.Drain.Admitted.Load())
}

// withHalfReserve returns a context that leaves half of the remaining reserve, the time between work and ctx, to later steps.
func withHalfReserve(ctx, work context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	reserved, _ := work.Deadline()
	return context.WithDeadline(ctx, deadline.Add(-min(deadline.Sub(reserved), time.Until(deadline))/2))
}

// stopParticipants gives up the shards. isLate reports whether the participants have used up ctx.
func (s *shutdown) stopParticipants(ctx, work context.Context) (done <-chan struct{}, isLate func() bool) {
	var steps []func()
	var inTime atomic.Int32
	for _, p := range s.participants {
		steps = append(steps, func() {
			if p.Stop(ctx); ctx.Err() == nil {
				inTime.Add(1)
			}
		})
	}
	hadTime := ctx.Err() == nil
	if len(steps) > 0 {
		done = s.runShutdowns(work, steps...)
		s.await(work, nil, isIdle)
	}
	return done, func() bool { return hadTime && ctx.Err() != nil && int(inTime.Load()) < len(steps) }
}

// runShutdowns runs steps that call Shutdown methods. It waits for them until ctx is done.
func (s *shutdown) runShutdowns(ctx context.Context, steps ...func()) (done <-chan struct{}) {
	s.local.AdmitShutdowns(true)
	done = s.start(steps...)
	s.await(ctx, done, anyState)
	_ = s.awaitOverdue(ctx) // stopActors reports them.
	s.local.AdmitShutdowns(false)
	return done
}

// endActors calls end for each top-level actor, and waits for the channels that aren't nil.
func (s *shutdown) endActors(ctx context.Context, end func(*actors.Host) <-chan struct{}) {
	var ending []<-chan struct{}
	for _, h := range slices.Backward(s.supervisor.TopLevel()) {
		if ended := end(h); ended != nil {
			ending = append(ending, ended)
		}
	}
	for _, ended := range ending {
		select {
		case <-ended:
		case <-ctx.Done():
		}
	}
}

func deactivate(h *actors.Host) (ended <-chan struct{}) {
	if c := dormant.ConfigOf(h); c != nil {
		_, ended = c.Actor.Deactivate(false)
	}
	return ended
}

func stopUnlessDurable(h *actors.Host) (ended <-chan struct{}) {
	if dormant.ConfigOf(h) != nil {
		return nil
	}
	h.End(errClosing)
	return h.Broken()
}

// stopActors stops the remaining actors, and releases the published objects. It waits for their Shutdown methods.
func (s *shutdown) stopActors(ctx context.Context) error {
	s.local.AdmitShutdowns(true)
	defer s.local.AdmitShutdowns(false)
	s.plan.Unpublish()
	stopped := make(chan struct{})
	s.supervisor.Close(errClosing, func() { close(stopped) })
	isInTime := ctx.Err() == nil
	select {
	case <-stopped:
		plain, cancel := withReserve(ctx)
		defer cancel()
		_ = s.local.AwaitShutdowns(plain) // Shutdown waits again, and reports them.
		return s.awaitOverdue(ctx)
	case <-ctx.Done():
	}
	left := s.supervisor.Hosts()
	if len(left) == 0 || !isInTime {
		return nil
	}
	last := left[len(left)-1]
	return fmt.Errorf("%d actors have not stopped, such as %s: %w", len(left), cmp.Or(last.Holdup(), last.Name()), context.Cause(ctx))
}

// awaitOverdue waits for the Shutdown methods and canceled callbacks that their actors have given up on. Without a deadline,
// Policy.StopTimeout is the only bound, so it just counts them.
func (s *shutdown) awaitOverdue(ctx context.Context) error {
	_, hasDeadline := ctx.Deadline()
	n := 0
	s.await(ctx, nil, func(engine.Survey) bool {
		n = s.local.OverdueShutdowns()
		return n == 0 || !hasDeadline
	})
	if n > 0 {
		return fmt.Errorf("the callbacks or Shutdown methods of %d actors have not returned: %w", n, cmp.Or(context.Cause(ctx), context.DeadlineExceeded))
	}
	return nil
}

func (s *shutdown) hasIntroductions() (has bool) {
	s.local.Loop.Run(func() { has = s.core.HasIntroductions() })
	return has
}
