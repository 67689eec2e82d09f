package engine

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/core/mailbox"
)

// A poolJob is the turn of a pool's call at a worker.
//
// A pool has one slot for each worker, and a call needs a slot to begin. So the pool's size bounds running work. It doesn't
// bound waiting: a method that has called Go gives up its slot while it waits for its own pool, and one that runs until
// shutdown gives it up for good. A method never waits to get a slot back, because the methods in the slots may be waiting for
// it. It takes the slot of the call that it has waited for, or else the next free one, ahead of the queue.
type poolJob struct {
	entry  mailbox.Entry
	pool   *Pool
	call   *Incoming
	worker *binding // runs the method

	// Pool.mu guards changes of these.
	slot     atomic.Pointer[binding] // the worker that takes no new call because of this job; may be nil
	waits    int                     // that the method has begun after Go, and that have not ended
	isExempt bool                    // The job needs no slot any more.
}

func (p *Pool) assign(m *Incoming, worker *binding) *mailbox.Entry {
	j := &poolJob{pool: p, call: m, worker: worker}
	j.entry = mailbox.Entry{Work: j, Kind: mailbox.Callback}
	j.slot.Store(worker)
	m.job.Store(j)
	return &j.entry
}

func (j *poolJob) incoming() *Incoming { return j.call }

func (j *poolJob) turn() (*binding, *mailbox.Entry) { return j.worker, &j.entry }

func (j *poolJob) hasSlot() bool { return j.slot.Load() != nil }

// workers returns the size of the pool, or 1 if j is nil.
func (j *poolJob) workers() int {
	if j == nil {
		return 1
	}
	return cap(j.pool.free)
}

// end ends the job of a method that has returned.
func (j *poolJob) end() {
	j.worker.box.Done(&j.entry)
	j.exempt(j.caller())
}

// takeBack forwards the call again if its worker has stopped before the method began, because the pool restarts. It blocks
// only the mailbox of that worker. Later calls may overtake the call. j may be nil.
func (j *poolJob) takeBack() bool {
	if j == nil || j.worker.host().Err() == nil || j.call.instance.Load() != nil || j.call.Err() != nil {
		return false
	}
	j.end()
	return j.pool.forward(j.call)
}

// caller returns the job of the same pool that has made the call, or nil.
func (j *poolJob) caller() *poolJob {
	if d := j.call.direct(); d != nil && d.caller != nil {
		if m := IncomingOf(d.caller.ctx); m != nil && m.binding == j.call.binding {
			return m.job.Load()
		}
	}
	j.pool.mu.Lock()
	defer j.pool.mu.Unlock()
	return j.pool.awaiting[j.call.call]
}

// exempt frees the slot of j for good. If caller, which may be nil, has only waited for j, it gets the slot.
func (j *poolJob) exempt(caller *poolJob) {
	p := j.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	j.isExempt = true
	if caller != nil && caller.waits == 1 && !caller.hasSlot() && !caller.isExempt {
		caller.slot.Store(j.slot.Swap(nil))
	}
	j.freeSlotLocked()
}

// freeSlotLocked passes the slot of j, if it has one, to a method that runs without one, or else to the next call.
func (j *poolJob) freeSlotLocked() {
	p := j.pool
	switch slot := j.slot.Swap(nil); {
	case slot == nil:
		if i := slices.Index(p.resumed, j); i >= 0 {
			p.resumed = slices.Delete(p.resumed, i, i+1)
		}
	case slot.host().Err() != nil: // The pool's next instance has its own slots.
	case len(p.resumed) > 0:
		p.resumed[0].slot.Store(slot)
		p.resumed = slices.Delete(p.resumed, 0, 1)
	default:
		p.offer(slot)
	}
}

// FreeWorker lets a pool's worker take its next call, although the method of ctx goes on.
func FreeWorker(ctx context.Context) {
	if m := IncomingOf(ctx); m != nil {
		if j := m.job.Load(); j != nil {
			j.exempt(nil)
		}
	}
}

// beginWait counts a wait of a method that has called Go.
func (j *poolJob) beginWait(on awaited) {
	p := j.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	j.waits++
	if c, isCall := on.(SentCall); isCall && !c.isDirect {
		p.awaiting[&c.local.Call] = j
	}
	if p.isInCycle.Load() || awaitedObject(on) == j.call.binding.object {
		j.freeSlotLocked()
	}
}

// awaitedObject returns the local object that a wait is for, if that is known without a turn, or nil.
func awaitedObject(on awaited) *object {
	switch x := on.(type) {
	case SentCall:
		return x.to.object()
	case *roomWait:
		if x.local != nil {
			return x.local.object
		}
	case *promised:
		if d := x.promisedBy.Load(); d != nil {
			return d.binding.object
		}
	}
	return nil
}

// endWait undoes beginWait. j may be nil.
func (j *poolJob) endWait(on awaited) {
	if j == nil {
		return
	}
	p := j.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	j.waits--
	if c, isCall := on.(SentCall); isCall {
		delete(p.awaiting, &c.local.Call)
	}
	if j.waits > 0 || j.isExempt || j.hasSlot() {
		return
	}
	select {
	case slot := <-p.free:
		j.slot.Store(slot)
	default:
		p.resumed = append(p.resumed, j)
	}
}

// leaveCycle frees the slot of j, because a probe has found that its method waits for the pool by way of other objects. The
// calls in the queue are likely to do the same, and each probe takes half a second. So until the queue is empty, all waits
// after Go free their slots. j may be nil.
func (j *poolJob) leaveCycle() {
	if j == nil || j.pool.unassigned() == nil {
		return
	}
	p := j.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if j.waits > 0 {
		p.isInCycle.Store(true)
		j.freeSlotLocked()
	}
}
