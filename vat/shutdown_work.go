package vat

import (
	"context"
	"fmt"
	"time"

	"github.com/vatwork/vatwork/vat/internal/engine"
)

// This file has steps 1 and 2 of the stop sequence in shutdown.go, in the order of its stages.

func (s *shutdown) withdraw(context.Context) <-chan struct{} {
	for _, p := range s.participants {
		p.Withdraw()
	}
	if s.plan.Withdraw == nil {
		return nil
	}
	work := s.by(forWork)
	return s.startTasks(func() { s.withdrawn = s.plan.Withdraw(work) })
}

// hasOnlyTokenCalls reports whether the calls that the vat made before the stop have returned. If not, it cancels the methods
// that run until a shutdown, because they may have made those calls.
func (s *shutdown) hasOnlyTokenCalls(now engine.Survey) bool {
	if now.LacksTokens {
		s.local.Stop()
	}
	return !now.LacksTokens
}

func (s *shutdown) retire(ctx context.Context) <-chan struct{} {
	if s.plan.Retire == nil {
		return nil
	}
	return s.startTasks(func() { s.plan.Retire(ctx) })
}

// hasRetired reports whether reconnecting references can send only calls with a token.
func (s *shutdown) hasRetired(engine.Survey) bool { return s.stop.anyCalls.open.Load() == 0 }

func (s *shutdown) endSubscriptions(bool) { s.local.Stop() }

// isSettled reports whether this vat and all stopping peers are idle for good. It also updates the late passes, and ends
// pages' subscriptions.
func (s *shutdown) isSettled(now engine.Survey) bool {
	hasTime := s.by(forPeers).Err() == nil
	s.stop.updateLatePasses(now, hasTime)
	if now.AwaitsOnlyPages {
		s.endPageSubscriptions(hasTime)
	}
	return now.IsSettled && s.hasRetired(now)
}

// endPageSubscriptions ends the subscriptions that pages have at other vats. Their topics may still hold values that the work
// has published, so they first get the time that a topic gives any leaving subscriber for its backlog.
func (s *shutdown) endPageSubscriptions(hasTime bool) {
	if s.onlyPagesAt.IsZero() {
		s.onlyPagesAt = time.Now()
	}
	if !hasTime || time.Since(s.onlyPagesAt) >= topicFlush {
		s.local.EndPageSubscriptions()
	}
}

func (s *shutdown) noteSettled(isInTime bool) {
	s.hasSettled, s.admitted = isInTime, s.core.Drain.Admitted.Load()
}

func (s *shutdown) isUnsettled() bool { return !s.hasSettled }

func (s *shutdown) isSettledOrIdle(now engine.Survey) bool { return s.isSettled(now) || now.IsIdle }

// isRecalled reports whether the vat is idle, and no reconnecting reference can send it another call.
func (s *shutdown) isRecalled(now engine.Survey) bool {
	return now.IsIdle && s.stop.tokenCalls.open.Load() == 0
}

var errAborted = fmt.Errorf("the vat was closed before it had finished its work: %w", context.Canceled)

// cutOffWork counts the work that step 2 has left. It cancels the running callbacks, so that their actors' Shutdown methods
// can run.
func (s *shutdown) cutOffWork(isInTime bool) {
	if !isInTime {
		now := s.local.Survey(s.supervisor, s.otherWork)
		s.unfinished = s.leftover(s.by(forWork), s.admitted)
		now.CancelCallbacks()
	}
	if s.unfinished == nil && !s.wasAborted && s.stop.isAborted.Load() {
		s.unfinished = errAborted
	}
	s.isCutOff = s.unfinished != nil
}
