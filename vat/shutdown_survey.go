package vat

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// This file has what all stages in shutdown.go share: waiting for a state of the vat, and describing the work that is left.

func always(engine.Survey) bool { return true }

func isIdle(now engine.Survey) bool { return now.IsIdle }

// startTasks runs functions concurrently. The channel is closed when all have returned, and is nil if there are none.
func (s *shutdown) startTasks(tasks ...func()) <-chan struct{} {
	if len(tasks) == 0 {
		return nil
	}
	done := make(chan struct{})
	s.tasks.Go(func() {
		defer close(done)
		var all sync.WaitGroup
		for _, task := range tasks {
			all.Go(task)
		}
		all.Wait()
	})
	return done
}

// probeAfter is how long a stage waits before it looks for the two causes that would last: a long-lived method that blocks
// its object, and a peer that hangs.
const probeAfter = time.Second

// await surveys the vat until tasks, which may be nil, is closed and isDone returns true, or until the vat has closed. It
// reports false if ctx is done first. The pause between surveys is a twentieth of the time so far.
func (s *shutdown) await(ctx context.Context, tasks <-chan struct{}, isDone func(engine.Survey) bool) bool {
	began, hasProbed := time.Now(), false
	for {
		now := s.local.Survey(s.supervisor, s.otherWork)
		if !s.isCounted {
			s.lost = now.Lost
		}
		if now.HasWork {
			s.workedAt = time.Now()
		} else if !s.hasDeadline && len(now.Callbacks) > 0 && time.Since(s.workedAt) >= callbackTime {
			s.canceled = fmt.Errorf("%v after the accepted work, %s: %w", callbackTime, now.DescribeCallbacks(), context.DeadlineExceeded)
			now.CancelCallbacks()
		}
		if tasks == nil && isDone(now) || s.ctx.Err() != nil {
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		waited := time.Since(began)
		if waited >= probeAfter && !hasProbed && s.stop.Phase() >= stop.Retiring {
			hasProbed = true
			s.local.Stop()
			s.peers.ProbeIdle()
		}
		select {
		case <-tasks:
			tasks = nil
		case <-s.local.Emptied():
		case <-time.After(min(max(waited/20, time.Millisecond), probeAfter)):
		case <-ctx.Done():
		case <-s.ctx.Done():
		}
	}
}

// otherWork counts the work that neither mailboxes nor sessions have, in a turn.
func (s *shutdown) otherWork() (held engine.Held) {
	if !s.plan.AbortsOwnCalls {
		held = s.heldWork()
	}
	held.Count[stop.Work] += int(s.holds.Load())
	return held
}

// leftover returns an error that counts each unfinished call and message once, or nil if there is none. See
// Engine.Leftover for admitted.
func (s *shutdown) leftover(ctx context.Context, admitted uint64) error {
	var held engine.Count
	s.local.Loop.Run(func() { held = s.otherWork().Count })
	holds := int(s.holds.Load())
	texts := append([]string{s.peers.InFlight()}, s.local.Leftover(s.supervisor, admitted)...)
	texts = append(texts, s.local.Survey(s.supervisor, s.otherWork).DescribeCallbacks())
	if holds > 0 {
		texts = append(texts, fmt.Sprintf("%d calls of browsers or of Vat.Hold are in flight", holds))
	}
	if n := held.Awaited() - holds; n > 0 {
		texts = append(texts, fmt.Sprintf("%d calls were waiting for a host", n))
	}
	var errs []error
	for _, text := range texts {
		if text != "" {
			errs = append(errs, fmt.Errorf("%s: %w", text, context.Cause(ctx)))
		}
	}
	s.isCounted = len(errs) > 0
	return errors.Join(errs...)
}
