package vat

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/lifecycle/dormant"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// This file has steps 3 and 4 of the stop sequence in shutdown.go, in the order of its stages.

func (s *shutdown) hasShards() bool { return len(s.participants) > 0 }

func (s *shutdown) serveStoppingPeers(context.Context) <-chan struct{} {
	s.dropped = s.dead.closed.Load()
	if s.hasShards() && !s.isCutOff {
		s.stop.serveOnly(s.core.Drain.StoppingPeers())
	}
	return nil
}

func (s *shutdown) deactivateObjects(ctx context.Context) <-chan struct{} {
	s.runShutdowns(ctx, func() { s.endActors(ctx, deactivate) })
	return nil
}

// hasRunShutdowns reports whether the Shutdown methods have returned and, unless the work was cut off, the vat is idle.
func (s *shutdown) hasRunShutdowns(now engine.Survey) bool {
	return now.IsIdle || s.isCutOff && s.local.AwaitedShutdowns() == 0
}

func (s *shutdown) stopShardUsers(ctx context.Context) <-chan struct{} {
	s.runShutdowns(ctx, func() { s.endActors(ctx, stopUnlessDurable) })
	return nil
}

func (s *shutdown) serveNoPeers(context.Context) <-chan struct{} {
	s.stop.serveOnly(nil)
	return nil
}

func (s *shutdown) isRecalledOrCutOff(now engine.Survey) bool { return s.isCutOff || s.isRecalled(now) }

// cutOffShardUsers counts the calls and messages that Shutdown methods have left.
func (s *shutdown) cutOffShardUsers(isInTime bool) {
	if !isInTime {
		s.unstopped = s.leftover(s.by(forActors), s.core.Drain.Admitted.Load())
		s.isCutOff = s.unstopped != nil
	}
}

// A release is the task of giving up the shards.
type release struct {
	done    <-chan struct{}
	hadTime bool         // when it began
	inTime  atomic.Int32 // the participants that have finished in time
}

// releaseShards gives the participants all of the remaining time, but waits for them only until ctx is done.
func (s *shutdown) releaseShards(ctx context.Context) <-chan struct{} {
	all := s.by(forAll)
	var tasks []func()
	for _, p := range s.participants {
		tasks = append(tasks, func() {
			p.Stop(all)
			if all.Err() == nil {
				s.release.inTime.Add(1)
			}
		})
	}
	s.release.hadTime = all.Err() == nil
	s.release.done = s.runShutdowns(ctx, tasks...)
	return nil
}

// stopActors stops the remaining actors, and releases the published objects. It waits for their Shutdown methods.
func (s *shutdown) stopActors(ctx context.Context) <-chan struct{} {
	if s.plan.Unpublish != nil {
		s.plan.Unpublish()
	}
	stopped := make(chan struct{})
	s.supervisor.Close(errClosing, func() { close(stopped) })
	hadTime := ctx.Err() == nil
	select {
	case <-stopped:
		_ = s.local.AwaitShutdowns(s.by(forPlain)) // closeVat waits again, and reports them.
		s.unstopped = errors.Join(s.unstopped, s.awaitOverdue(ctx))
	case <-ctx.Done():
		if left := s.supervisor.Hosts(); len(left) > 0 && hadTime {
			last := left[len(left)-1]
			err := fmt.Errorf("%d actors have not stopped, such as %s: %w", len(left), cmp.Or(last.Holdup(), last.Name()), context.Cause(ctx))
			s.unstopped = errors.Join(s.unstopped, err)
		}
	}
	return nil
}

func (s *shutdown) shardsReleased(context.Context) <-chan struct{} { return s.release.done }

// isDone reports whether the vat is idle, and peers have accepted its handoffs.
func (s *shutdown) isDone(now engine.Survey) (is bool) {
	if now.IsIdle {
		s.local.Loop.Run(func() { is = !s.core.HasIntroductions() })
	}
	return is
}

// countLosses completes the result before the vat closes, which would add further failures.
func (s *shutdown) countLosses(isInTime bool) {
	ctx := s.by(forAll)
	switch dropped := s.dead.closed.Load() - s.dropped; {
	case s.isCutOff:
	case !isInTime:
		s.unstopped = errors.Join(s.unstopped, s.leftover(ctx, s.core.Drain.Admitted.Load()))
	case dropped > 0:
		s.unstopped = errors.Join(s.unstopped, fmt.Errorf("%d one-way messages were sent to actors that had stopped: %w", dropped, ErrClosed))
	}
	isReleaseLate := s.release.hadTime && ctx.Err() != nil && int(s.release.inTime.Load()) < len(s.participants)
	if isReleaseLate && s.unstopped == nil && !s.isCutOff { // Otherwise the cause has been counted.
		s.unstopped = fmt.Errorf("durable objects were still waiting for their database: %w", context.Cause(ctx))
	}
	if !s.hadTime {
		return
	}
	if s.lost > 0 {
		lost := rpc.Disconnect("%d one-way messages may not have run, because their peers were lost", s.lost)
		s.unfinished = errors.Join(s.unfinished, fault.ErrorOf(lost))
	}
	s.unfinished = errors.Join(s.unfinished, s.canceled, s.local.Losses())
}

func (s *shutdown) closeVat(ctx context.Context) <-chan struct{} {
	err := s.Close()
	if ctx.Err() == nil {
		if late := s.local.AwaitShutdowns(ctx); late != nil {
			s.unstopped = errors.Join(s.unstopped, fmt.Errorf("the Shutdown method of an object still runs: %w", late))
		}
	}
	s.unstopped = errors.Join(s.unstopped, err)
	return nil
}

// runShutdowns runs tasks that call Shutdown methods. It waits for them until ctx is done.
func (s *shutdown) runShutdowns(ctx context.Context, tasks ...func()) (done <-chan struct{}) {
	done = s.startTasks(tasks...)
	s.await(ctx, done, always)
	_ = s.awaitOverdue(ctx) // stopActors reports them.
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
