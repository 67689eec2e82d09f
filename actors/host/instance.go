package host

import (
	"context"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/syncutil"
)

// An Instance is the state of an actor from one call of its constructor until it restarts or stops.
type Instance struct {
	host   *Host
	ending atomic.Pointer[ending] // nil until the instance is retired
	isDown atomic.Bool            // see IsDown

	constructor atomic.Uintptr // the goroutine.Handle that runs Config.Produce, or has run it

	// host.mu guards these.
	methods  methods
	shutdown func()         // nil once it has begun
	running  syncutil.Count // the constructor, methods and callbacks
	scope    *Scope         // nil until somebody needs one
}

// An ending belongs to a retired instance, on which no more methods begin.
type ending struct {
	cause error

	// host.mu guards these.
	steps     syncutil.Count // 1 until the instance has ended
	isOverdue bool           // methods outlast the instance, and the last one to return calls Shutdown
}

// await waits until done is closed, and reports false if that takes longer than limit. A nil channel counts as closed.
func await(done <-chan struct{}, limit time.Duration) bool {
	if done == nil {
		return true
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-done:
		return true
	case <-timer.C:
		return false
	}
}

// Life returns a context that is canceled when the instance stops.
func (x *Instance) Life() context.Context { return x.Scope() }

// Err returns why the instance is stopping, or nil while it is in service.
func (x *Instance) Err() error {
	if e := x.ending.Load(); e != nil {
		return e.cause
	}
	return nil
}

// IsDown reports whether no more methods may begin on the instance. After a failure, this is true before the instance
// is retired: its supervisor may have to wait for a child or a sibling first.
func (x *Instance) IsDown() bool { return x.isDown.Load() }

// retireLocked reports whether this call has retired the instance. The caller must then call end.
func (x *Instance) retireLocked(cause error) bool {
	if x.ending.Load() != nil {
		return false
	}
	e := &ending{cause: cause}
	e.steps.Begin()
	x.ending.Store(e)
	x.isDown.Store(true)
	return true
}

// isIdleLocked reports whether end would neither wait nor run code of the program.
func (x *Instance) isIdleLocked() bool {
	return x.running.Len() == 0 && x.shutdown == nil && (x.scope == nil || x.scope.isIdleLocked())
}

// end ends a retired instance, in this order:
//
//  1. Its contexts are canceled, and its timers and monitors stop.
//  2. Its running methods return.
//  3. Its children stop, newest first.
//  4. Its Shutdown returns.
//
// Only then does the next instance start, or is the stop reported, because a successor may need the instance's port,
// file or name. Policy.StopTimeout bounds steps 2 and 4. If sparesMethods is true, running methods are not canceled.
func (x *Instance) end(sparesMethods bool) {
	h, e := x.host, x.ending.Load()
	limit := h.settings.policy.StopTimeout
	h.mu.Lock()
	idle := x.running.Idle()
	awaitsSpared := x.shutdown != nil && !x.isDeactivated()
	needsCleanup := x.shutdown != nil || idle != nil
	var scope *Scope
	if x.scope != nil || !x.isIdleLocked() {
		scope = x.scopeLocked()
	}
	h.mu.Unlock()

	endCleanup := func(<-chan struct{}) {}
	if needsCleanup {
		if queue, ok := h.Queue().(vatQueue); ok {
			endCleanup = queue.BeginCleanup()
		}
	}
	if scope != nil {
		scope.cancel(e.cause)
		switch {
		case idle == nil:
		case !sparesMethods:
			x.endMethods(scope, idle)
		case awaitsSpared:
			await(idle, min(limit, spareLimit))
		}
		scope.stopChildren(e.cause)
	}
	endCleanup(x.shutDown(scope, limit))

	h.mu.Lock()
	e.steps.End()
	isLast := h.state == stopping
	h.mu.Unlock()
	if isLast {
		h.finish()
	}
}

// shutDown is step 4 of end. overdue is closed when the methods and Shutdown have returned, and is nil if they have.
func (x *Instance) shutDown(scope *Scope, limit time.Duration) (overdue <-chan struct{}) {
	h := x.host
	h.mu.Lock()
	isQuiet := x.isDeactivated() && x.running.Len() == 0 && scope != nil && scope.activated != nil && scope.activated.IsQuiet()
	shutdown := x.takeShutdownLocked()
	if h.isLazy && h.state != stopping { // Its successor reads the state that it has stored.
		if shutdown == nil {
			shutdown, x.shutdown = x.shutdown, nil
		}
		limit = lazyShutdownLimit
	}
	x.ending.Load().isOverdue = x.running.Len() > 0
	if later := x.shutdown; later != nil { // The last method to return runs it.
		returned := make(chan struct{})
		x.shutdown, overdue = func() { defer close(returned); h.runShutdown(later) }, returned
	} else if h.state == stopping {
		overdue = x.running.Idle()
	}
	h.mu.Unlock()
	switch {
	case shutdown == nil:
	case isQuiet: // It needs no timeout, and makes no calls that a stop would have to attribute to it.
		shutdown()
	default:
		overdue = scope.shutDown(shutdown, limit)
	}
	return overdue
}

const spareLimit = time.Second // how long a vat.Spawn restart delays Shutdown for methods that have called Go; beyond: Shutdown runs when they have returned

// endMethods cancels the running methods, and waits until idle is closed. Their callers get an error if that takes too long.
func (x *Instance) endMethods(scope *Scope, idle <-chan struct{}) {
	queue, isOfVat := x.host.Queue().(vatQueue)
	if isOfVat {
		queue.Interrupt(x, x.Err())
		if queue.AwaitsStop() {
			return
		}
	}
	if !scope.await(idle, x.host.settings.policy.StopTimeout, "a method of its last instance") && isOfVat {
		queue.Abandon(x, &exc.Exception{Type: exc.Disconnected, Cause: x.Err()})
	}
}

// takeShutdownLocked returns the instance's shutdown function once, when nothing runs on the instance any more. It also
// drops the program's state, so that references to a stopped actor or its children don't keep that in memory. The state
// itself may have such a reference, and Go never frees a cycle with a finalizer.
func (x *Instance) takeShutdownLocked() (shutdown func()) {
	if x.running.Len() > 0 {
		return nil
	}
	if !x.host.sharesMethods() {
		for i := range x.methods {
			x.methods[i].handler = nil
		}
	}
	if x.scope != nil {
		x.scope.activated = nil
	}
	shutdown, x.shutdown = x.shutdown, nil
	return shutdown
}

// acquire waits until the actor serves, and returns its instance. The caller must release it. A call gets its instance
// only when its turn comes, so queued calls survive a restart.
func (h *Host) acquire(ctx context.Context) (*Instance, error) {
	for {
		x, ready, err := h.tryAcquire()
		if ready == nil {
			return x, err
		}
		select {
		case <-ready:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// tryAcquire returns the instance, or a channel that is closed at the next change, or why the actor stops.
func (h *Host) tryAcquire() (*Instance, <-chan struct{}, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.state == serving {
		h.instance.endIfExpiredLocked()
	}
	switch h.state {
	case dormant, serving:
		h.instance.running.Begin()
		return h.instance, nil, nil
	case stopping, stopped:
		return nil, nil, h.extras.err
	}
	return nil, h.readyLocked(), nil
}

// readyLocked returns a channel that is closed when calls need not wait for an instance any more.
func (h *Host) readyLocked() <-chan struct{} {
	x := h.extrasLocked()
	if x.ready == nil {
		x.ready = make(chan struct{})
	}
	return x.ready
}

// release ends a use of the instance that Host.acquire or Host.nextInstance began.
func (x *Instance) release() {
	h := x.host
	h.mu.Lock()
	defer h.mu.Unlock()
	x.running.End()
	if x.running.Len() == 0 {
		x.endIfExpiredLocked()
	}
	if e := x.ending.Load(); e != nil && e.isOverdue {
		if shutdown := x.takeShutdownLocked(); shutdown != nil {
			go shutdown() // Instance.shutDown has wrapped it in runShutdown.
		}
	}
}
