package shutdown

import (
	"context"
	"fmt"
	"time"
)

// This file has steps 1 and 2 of the stop sequence in stages.go, in the order of its stages.

func (r *run) withdraw(context.Context) <-chan struct{} {
	for _, p := range r.shards {
		p.Withdraw()
	}
	if r.plan.Withdraw == nil {
		return nil
	}
	work := r.by(forWork)
	return r.startTasks(func() { r.withdrawn = r.plan.Withdraw(work) })
}

// hasOnlyTokenCalls reports whether the calls that the vat made before the stop have returned. If not, it cancels the methods
// that run until a shutdown, because they may have made those calls.
func (r *run) hasOnlyTokenCalls(now survey) bool {
	if now.LacksTokens {
		r.cfg.Driver.Stop()
	}
	return !now.LacksTokens
}

func (r *run) retire(ctx context.Context) <-chan struct{} {
	if r.plan.Retire == nil {
		return nil
	}
	return r.startTasks(func() { r.plan.Retire(ctx) })
}

// hasRetired reports whether reconnecting references can send only calls with a token.
func (r *run) hasRetired(survey) bool { return r.anyCalls.open.Load() == 0 }

func (r *run) endSubscriptions(bool) { r.cfg.Driver.Stop() }

// isSettled reports whether this vat and all stopping peers are idle for good. It also updates the late passes, and ends
// pages' subscriptions.
func (r *run) isSettled(now survey) bool {
	hasTime := r.by(forPeers).Err() == nil
	r.updateLatePasses(now, hasTime)
	if now.awaitsOnlyPages {
		r.endPageSubscriptions(hasTime)
	}
	return now.isSettled && r.hasRetired(now)
}

// endPageSubscriptions ends the subscriptions that pages have at other vats. Their topics may still hold values that the work
// has published, so they first get the time that a topic gives any leaving subscriber for its backlog.
func (r *run) endPageSubscriptions(hasTime bool) {
	if r.onlyPagesAt.IsZero() {
		r.onlyPagesAt = time.Now()
	}
	if !hasTime || time.Since(r.onlyPagesAt) >= r.cfg.TopicFlush {
		r.cancelPageSubscriptions()
	}
}

func (r *run) noteSettled(isInTime bool) {
	r.hasSettled, r.admitted = isInTime, r.drain.Admitted.Load()
}

func (r *run) isUnsettled() bool { return !r.hasSettled }

func (r *run) isSettledOrIdle(now survey) bool { return r.isSettled(now) || now.isIdle }

// isRecalled reports whether the vat is idle, and no reconnecting reference can send it another call.
func (r *run) isRecalled(now survey) bool {
	return now.isIdle && r.tokenCalls.open.Load() == 0
}

var errAborted = fmt.Errorf("the vat was closed before it had finished its work: %w", context.Canceled)

// cutOffWork counts the work that step 2 has left. It cancels the running callbacks, so that their actors' Shutdown methods
// can run.
func (r *run) cutOffWork(isInTime bool) {
	if !isInTime {
		now := r.survey()
		r.unfinished = r.leftover(r.by(forWork), r.admitted)
		now.cancelCallbacks()
	}
	if r.unfinished == nil && !r.wasAborted && r.isAborted.Load() {
		r.unfinished = errAborted
	}
	r.isCutOff = r.unfinished != nil
}
