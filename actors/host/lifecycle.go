package host

import (
	"context"
	"errors"
	"fmt"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/goroutine"
)

// state is the state of a Host. This file and dormant.go make all transitions.
//
//	state       calls  next state
//	starting    wait   serving when the constructor returns; restarting if it fails
//	dormant     run    starting when a method calls the lazy constructor. Durable objects begin each instance here
//	serving     run    restarting after a failure, on request, for a sibling's failure, or to become dormant
//	restarting  wait   starting when the old instance has ended, and the supervisor's backoff is over
//	stopping    fail   stopped when the instance has ended. Each of the states above can lead here
//	stopped     fail   none. The name is free, and watchers are told
//
// However an instance comes to its end, Instance.end takes the same steps.
type state uint8

const (
	starting state = iota
	dormant
	serving
	restarting
	stopping
	stopped
)

// String returns the name of the state. To its callers, a dormant actor is serving.
func (s state) String() string {
	return [...]string{"starting", "serving", "serving", "restarting", "stopping", "stopped"}[s]
}

// constructor stands for Config.Produce in logs and events.
var constructor = capnp.Method{InterfaceName: "vat.Actor", MethodName: "constructor"}

// Begin makes the first instance. If the constructor fails, the supervisor handles that like any later failure. Call
// either Begin or Start, once.
func (h *Host) Begin() {
	if x := h.nextInstance(); x != nil {
		x.construct(func(reason any) { h.fail(x, reason) })
	}
}

// Start is like Begin, but if the constructor fails, the actor stops, and Start returns the error.
func (h *Host) Start() (err error) {
	x := h.nextInstance()
	if x == nil {
		return h.Err()
	}
	x.construct(func(reason any) {
		if err = x.startError(); err == nil {
			err = errcode.With(errcode.Errorf("the constructor panicked: %v", errcode.PanicValue(reason)), errcode.Panicked)
		}
		h.stop(h.stopError(err), false)
	})
	if err != nil {
		<-h.Broken()
	}
	return err
}

// nextInstance enters the state starting, and returns an instance for the constructor. It returns nil if the actor stops.
func (h *Host) nextInstance() *Instance {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.state >= stopping {
		return nil
	}
	if h.instance != nil && !h.instance.isDeactivated() {
		h.restartsLocked().history.Restarts++
	}
	h.state, h.instance = starting, &Instance{host: h}
	h.instance.running.Begin()
	return h.instance
}

// construct runs the constructor. If that returns an error, panics or exits its goroutine, failed gets the reason.
func (x *Instance) construct(failed func(reason any)) {
	h, hasReturned := x.host, false
	defer func() {
		var reason any
		if !hasReturned {
			reason, _ = Recovered(h.supervisor.logger, recover(), "constructor", "object", h.Name())
			h.tellPanic(constructor, reason)
		} else if err := x.startError(); err != nil {
			reason = err
		}
		x.release()
		if reason != nil {
			failed(reason)
		}
	}()
	h.mu.Lock()
	produce := h.produce
	h.mu.Unlock()
	if hasReturned = produce == nil; hasReturned { // The actor has stopped meanwhile.
		return
	}
	x.constructor.Store(uintptr(goroutine.Current()))
	methods, shutdown := h.produceMethods(produce)
	hasReturned = true

	h.mu.Lock()
	defer h.mu.Unlock()
	x.methods, x.shutdown = methods, shutdown
	if h.instance == x && h.state == starting && (x.scope == nil || x.scope.startErr == nil) {
		if h.state = serving; h.isLazy {
			h.state = dormant
		}
		h.wakeLocked()
	}
}

// wakeLocked wakes the calls that wait for an instance.
func (h *Host) wakeLocked() {
	if x := h.extras; x != nil && x.ready != nil {
		close(x.ready)
		x.ready = nil
	}
}

// pause enters the state restarting because x has failed. It reports false if x is out of service already, so only an
// instance's first failure counts.
func (h *Host) pause(x *Instance, reason any) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.instance != x || h.state >= restarting {
		return false
	}
	h.state = restarting
	x.isDown.Store(true)
	history := &h.restartsLocked().history
	history.LastFailure, history.FailedAt = fmt.Sprint(reason), time.Now()
	return true
}

// fail takes x out of service, and lets the supervisor decide what happens next.
func (h *Host) fail(x *Instance, reason any) {
	if h.pause(x, reason) {
		h.report(x, reason)
	}
}

// report passes a failure to the supervisor, which may have to wait for the instance's methods.
func (h *Host) report(x *Instance, reason any) { go h.supervise(x, reason) }

func (h *Host) tellPanic(m capnp.Method, reason any) {
	if h.owner != nil {
		h.owner.Panicked(m, reason)
	}
}

// suspend ends the current instance for a restart, and waits for that. If sparesMethods is true, running methods go on.
func (h *Host) suspend(why error, sparesMethods bool) {
	h.mu.Lock()
	x := h.instance
	if h.state < restarting && x != nil {
		h.state = restarting
	}
	mustEnd := x != nil && x.retireLocked(&exc.Exception{Type: exc.Disconnected, Cause: errcode.Errorf("%v, and the actor restarts", why)})
	var ended <-chan struct{}
	if x != nil && !mustEnd {
		ended = x.ending.Load().steps.Idle()
	}
	h.mu.Unlock()
	if mustEnd {
		x.end(sparesMethods)
	} else if ended != nil {
		<-ended
	}
}

// End stops the actor because of err, a failure. A nil err means that the last reference was released. Queued calls
// fail with the error, and running methods are canceled. End does not wait: see Broken.
func (h *Host) End(err error) {
	if err == nil {
		h.stop(&exc.Exception{Type: exc.Disconnected, Cause: (*releasedError)(h)}, false)
	} else {
		h.stop(err, true)
	}
}

type releasedError Host

func (e *releasedError) Error() string { return (*Host)(e).Name() + " has been released" }

func (e *releasedError) Detail() (id uint64, data []byte) { return (*Host)(e).privateName().Detail() }

type stoppedError Host

func (e *stoppedError) Error() string { return (*Host)(e).Name() + " has stopped" }

func (e *stoppedError) Detail() (id uint64, data []byte) { return (*Host)(e).privateName().Detail() }

// Stop is like End, for a stop on request. reason may be nil. A permanent actor restarts instead.
func (h *Host) Stop(reason error) {
	if h.isPermanent {
		h.Restart()
	} else {
		h.stop(h.stopError(reason), false)
	}
}

// stopError returns the error for the holders of an actor that was stopped on request.
func (h *Host) stopError(reason error) error {
	if reason == nil {
		return errcode.Failed((*stoppedError)(h), errcode.Stopped)
	}
	return errcode.Failed(errcode.Errorf("%s has stopped: %w", h.privateName(), errcode.Safe(reason)), errcode.Stopped)
}

// Restart replaces the current instance, without backoff and outside of the restart budget. Later calls run on the next
// instance. The channel is closed when the actor is ready again, or has stopped.
func (h *Host) Restart() <-chan struct{} {
	done := make(chan struct{})
	h.mu.Lock()
	x := h.instance
	if h.state < restarting && x != nil {
		h.state = restarting
		x.isDown.Store(true)
		go h.restartOnRequest(x)
	}
	h.noteRestartRequestLocked()
	h.mu.Unlock()
	go func() {
		defer close(done)
		x, err := h.acquire(context.Background())
		if err != nil {
			<-h.Broken()
			return
		}
		x.release()
	}()
	return done
}

// stop enters the state stopping, and ends the instance.
func (h *Host) stop(err error, isFailure bool) {
	h.mu.Lock()
	if h.state >= stopping {
		h.mu.Unlock()
		return
	}
	extras := h.extrasLocked()
	h.state, extras.err, extras.hasFailed = stopping, err, isFailure
	h.wakeLocked()
	h.shutDownQueueLocked()
	x := h.instance
	mustEnd := x != nil && x.retireLocked(err)
	hasEnded := x == nil || x.ending.Load().steps.Len() == 0
	isQuick := mustEnd && x.isIdleLocked()
	queue, _ := h.queue.(vatQueue)
	h.mu.Unlock()
	if queue != nil && h.openCalls() > 0 {
		queue.Interrupt(nil, err) // including methods that have outlasted their instance
	}
	switch {
	case hasEnded:
		h.finish()
	case isQuick:
		x.end(false)
	case mustEnd:
		go x.end(false)
	}
}

// finish enters the state stopped, after the last instance has ended.
func (h *Host) finish() {
	if a := (*propsHost)(h).Attached(); a != nil {
		h.finishAfter(a)
	} else {
		h.finishNow()
	}
}

func (h *Host) finishNow() {
	h.supervisor.remove(h)
	h.mu.Lock()
	// The constructor's closure can lead to a reference to this actor. The garbage collector would never free that
	// cycle, because references have finalizers.
	h.state, h.produce = stopped, nil
	x := h.extras
	if x.stopped != nil {
		close(x.stopped)
	}
	h.mu.Unlock()
	switch {
	case h.owner == nil:
	case x.hasFailed:
		h.owner.Stopped(x.err)
	default:
		h.owner.Stopped(nil)
	}
}

// withParent returns the error for the holders of a child whose parent's instance ends with cause.
func (h *Host) withParent(cause error) error {
	kind := exc.Disconnected // The parent restarts, or its vat closes.
	if e, ok := errors.AsType[*exc.Exception](cause); ok {
		kind = e.Type
	}
	err := errcode.Errorf("%s has stopped with its parent: %w", h.privateName(), cause)
	return &exc.Exception{Type: kind, Cause: errcode.With(err, errcode.Stopped)}
}
