package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/lifecycle/dormant"
	"github.com/vatwork/vatwork/internal/syncutil/pool"
)

// cleanups tracks Shutdown methods for a graceful stop. They are in no mailbox, and have no context.
//
// A cleanup lasts from the retirement of an instance until its methods and its Shutdown have returned. The stop awaits it
// like a callback, and serves all local calls meanwhile, if it began while accepted work remained, or if the stop or a
// handover began it. Others may be caused by goroutines, which must not keep the stop going. Only their own calls are served.
type cleanups struct {
	open      atomic.Int32
	awaited   atomic.Int32
	overdue   atomic.Int32 // see OverdueShutdowns
	handovers atomic.Int32 // see BeginHandover

	awaitsOverdue bool // Without a deadline, Policy.StopTimeout is the only bound. It is set before the stop begins.

	served StageServes

	goroutines sync.Map // has the pool.GoroutineID of each running Shutdown method
	running    atomic.Int32
}

// handoverTokenLife is far longer than a handover waits for a Shutdown method.
const handoverTokenLife = time.Minute

// StageServes has the fields of policy.State that the stages set.
type StageServes struct{ All, KeepsDormant atomic.Bool }

// Serves returns what the current stage serves.
func (e *Engine) Serves() *StageServes { return &e.drain.served }

// AwaitedShutdowns returns the number of cleanups that the stop awaits.
func (e *Engine) AwaitedShutdowns() int { return int(e.drain.awaited.Load()) }

// OverdueShutdowns returns the number of Shutdown methods that have outlasted Policy.StopTimeout during the stop, and have
// not returned. Some may not have begun, because a method of their actor ignores its context.
func (e *Engine) OverdueShutdowns() int { return int(e.drain.overdue.Load()) }

// BeginHandover implements stop.Sequence.BeginHandover.
func (e *Engine) BeginHandover() (end func()) {
	e.drain.handovers.Add(1)
	return func() { e.drain.handovers.Add(-1) }
}

// BeginCleanup implements actors.vatQueue.
func (b *binding) BeginCleanup() (end func(overdue <-chan struct{})) {
	d := &b.e.drain
	isMoving := d.handovers.Load() > 0 && dormant.ConfigOf(b.host()) != nil
	endWait := d.awaitIf(b.e.hasAccepted() || d.served.All.Load() || isMoving)
	d.open.Add(1)
	return func(overdue <-chan struct{}) {
		if overdue == nil || !b.e.IsDraining() || b.AwaitsStop() {
			d.open.Add(-1)
			endWait()
			return
		}
		d.overdue.Add(1)
		go func() {
			if d.awaitsOverdue {
				<-overdue
			}
			endWait()
			<-overdue
			d.open.Add(-1)
			d.overdue.Add(-1)
		}()
	}
}

// countShutdown returns the Shutdown method of a plain object, wrapped so that it counts as a cleanup.
func (d *drain) countShutdown(e *Engine, shutdown func()) func() {
	return func() {
		defer d.awaitIf(e.hasAccepted())()
		d.open.Add(1)
		defer d.open.Add(-1)
		if e.isFinishing() {
			d.asShutdown(shutdown)
		} else { // That saves microseconds for each object.
			shutdown()
		}
	}
}

func (d *cleanups) awaitIf(isAwaited bool) (end func()) {
	if !isAwaited {
		return func() {}
	}
	d.awaited.Add(1)
	return func() { d.awaited.Add(-1) }
}

// AsShutdown implements actors.vatQueue.
func (b *binding) AsShutdown(shutdown func()) { b.e.drain.asShutdown(shutdown) }

func (d *cleanups) asShutdown(shutdown func()) {
	id := pool.GoroutineID()
	d.goroutines.Store(id, nil)
	defer d.goroutines.Delete(id)
	d.running.Add(1)
	defer d.running.Add(-1)
	shutdown()
}

// isInShutdown reports whether the calling goroutine runs a Shutdown method, or was started by one that is still running.
// It takes microseconds while any runs, so it is only for stops and handovers.
func (d *cleanups) isInShutdown() bool {
	if d.running.Load() == 0 || runningOn.Of(pool.CurrentGoroutine()) != nil { // A call may have started a mailbox's goroutine.
		return false
	}
	own, creator := pool.Lineage()
	_, isOwn := d.goroutines.Load(own)
	_, isHelper := d.goroutines.Load(creator)
	return isOwn || isHelper
}
