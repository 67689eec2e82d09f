package shutdown

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file has what all stages in stages.go share: starting tasks, and waiting for a state of the vat.

func always(survey) bool { return true }

func isIdle(now survey) bool { return now.isIdle }

// startTasks runs functions concurrently. The channel is closed when all have returned, and is nil if there are none.
func (r *run) startTasks(tasks ...func()) <-chan struct{} {
	if len(tasks) == 0 {
		return nil
	}
	done := make(chan struct{})
	r.tasks.Go(func() {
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
// its object, and a peer that hangs. The stage that retires the vat looks again at this interval, because
// a session isn't probed while it has a call.
const probeAfter = time.Second

// sessionPause is the least pause between surveys, for each session. A survey visits them all, and blocks the vat meanwhile.
const sessionPause = 20 * time.Microsecond

// await surveys the vat until tasks, which may be nil, is closed and isDone returns true, or until the vat has closed. It
// reports false if ctx is done first. The pause between surveys is a twentieth of the time so far.
func (r *run) await(ctx context.Context, tasks <-chan struct{}, isDone func(survey) bool) bool {
	began, hasProbed := time.Now(), false
	probedAt, probed := began, map[*session.Session]bool{}
	for {
		now := r.survey()
		if !r.isCounted {
			r.lost = now.lost
		}
		if now.hasWork {
			r.workedAt = time.Now()
		} else if !r.hasDeadline && len(now.callbacks) > 0 && time.Since(r.workedAt) >= callbackTime {
			r.canceled = fmt.Errorf("%v after the accepted work, %s: %w", callbackTime, now.describeCallbacks(), context.DeadlineExceeded)
			now.cancelCallbacks()
		}
		if tasks == nil && isDone(now) || r.cfg.Closed.Err() != nil {
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		waited := time.Since(began)
		// A probe cuts off a peer that is silent for a moment, and that work may yet call. So each session gets only one, and the
		// stages that wait for work, whether this vat's or a stopping peer's, look only once.
		if time.Since(probedAt) >= probeAfter && r.Phase() >= stop.Retiring && !(hasProbed && r.isFinishing()) {
			probedAt, hasProbed = time.Now(), true
			r.cfg.Driver.Stop()
			r.cfg.ProbeIdle(probed)
		}
		pause, emptied := max(waited/20, time.Millisecond), r.emptied
		if least := time.Duration(now.sessions) * sessionPause; least > time.Millisecond {
			pause, emptied = max(pause, least), nil
		}
		select {
		case <-tasks:
			tasks = nil
		case <-emptied:
		case <-time.After(min(pause, probeAfter)):
		case <-ctx.Done():
		case <-r.cfg.Closed.Done():
		}
	}
}
