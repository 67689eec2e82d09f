package host

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/actors"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/syncutil"
)

// A Supervisor holds a vat's supervision tree, and restarts its hosts as their policies say. It is also the protoactor
// strategy of the vat's own actor, and stops any other child of it that fails.
type Supervisor struct {
	others  actor.SupervisorStrategy // for children that are not hosts
	system  *actor.ActorSystem
	allPIDs pidTable     // nil unless the registry has only one part, as that of NewSystem does
	logger  *slog.Logger // It limits repeats, because callers can make methods panic at will.

	closed    atomic.Pointer[error] // see Close
	count     atomic.Int64
	top       family
	whenEmpty func() // see Close; guarded by top.mu
}

// NewSupervisor returns a supervisor without hosts. For other children that fail, it calls failed in the supervisor's
// turn.
func NewSupervisor(system *actor.ActorSystem, logger *slog.Logger, failed func(child *actor.PID, reason any)) *Supervisor {
	s := &Supervisor{others: StopOnFailure(failed), system: system, logger: syncutil.LimitRepeats(cmp.Or(logger, slog.Default()))}
	if parts := system.ProcessRegistry.LocalPIDs.LocalPIDs; len(parts) == 1 {
		s.allPIDs = parts[0]
	}
	return s
}

// HandleFailure implements actor.SupervisorStrategy.
func (s *Supervisor) HandleFailure(system *actor.ActorSystem, parent actor.Supervisor, child *actor.PID,
	statistics *actor.RestartStatistics, reason, message any) {
	s.others.HandleFailure(system, parent, child, statistics, reason, message)
}

// supervise applies the policy to the failure of instance x.
func (h *Host) supervise(x *Instance, reason any) {
	if h.settings.policy.On != actors.Restart {
		h.giveUp(fmt.Sprint(reason))
		return
	}
	defer h.lockFamily()()
	if !h.awaitsRestart(x) {
		return
	}
	var down []*Host // suspended, oldest first
	for failed := h; failed != nil; failed, reason, down = startAll(down) {
		backoff, ok := failed.spendRestart(reason)
		if !ok {
			continue
		}
		group := failed.group()
		for _, member := range slices.Backward(group) {
			member.suspendFor(failed)
		}
		if group != nil { // It includes the rest of down, which is newer than failed.
			down = group
		}
		if backoff > 0 {
			failed.backOff(backoff)
		}
	}
}

// backOff waits before a restart, unless the actor stops or is told to restart.
func (h *Host) backOff(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-h.Broken():
	case <-h.restartRequests():
	}
}

// restartRequests returns a channel that has an element if Host.Restart was called since the latest instance was made.
func (h *Host) restartRequests() chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.restartRequestsLocked()
}

func (h *Host) restartRequestsLocked() chan struct{} {
	x := h.extrasLocked()
	if x.restartRequests == nil {
		x.restartRequests = make(chan struct{}, 1)
	}
	return x.restartRequests
}

// noteRestartRequestLocked wakes a supervisor that waits for the actor's backoff or constructor.
func (h *Host) noteRestartRequestLocked() {
	select {
	case h.restartRequestsLocked() <- struct{}{}:
	default:
	}
}

// restartOnRequest replaces instance x for Host.Restart.
func (h *Host) restartOnRequest(x *Instance) {
	defer h.lockFamily()()
	if !h.awaitsRestart(x) {
		return
	}
	h.suspendOnRequest()
	if reason := h.start(); reason != nil {
		h.report(h.latest(), reason)
	}
}

func (h *Host) suspendOnRequest() {
	h.suspend(errcode.Errorf("%s was told to restart", h.privateName()), false)
}

// awaitsRestart reports whether x is still the actor's instance, and nobody else has begun to end it.
func (h *Host) awaitsRestart(x *Instance) bool { return h.latest() == x && x.Err() == nil }

func (h *Host) latest() *Instance {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.instance
}

// strategy returns the strategy by which the actor's parent restarts its children.
func (h *Host) strategy() actors.Strategy {
	if h.parent == nil {
		return actors.OneForOne
	}
	return h.Parent().settings.policy.Children
}

// lockFamily waits until no restart that may involve h's siblings is in progress, and holds off later ones.
func (h *Host) lockFamily() (unlock func()) {
	if h.strategy() == actors.OneForOne {
		return func() {}
	}
	f := h.family()
	f.mu.Lock()
	if f.restarting == nil {
		f.restarting = make(chan struct{}, 1)
	}
	lock := f.restarting
	f.mu.Unlock()
	lock <- struct{}{}
	return func() { <-lock }
}

// group returns the actors that restart when h fails, oldest first.
func (h *Host) group() []*Host {
	if h.strategy() == actors.OneForOne {
		return []*Host{h}
	}
	all := h.family().list()
	at := slices.Index(all, h)
	switch {
	case at < 0: // It has stopped meanwhile.
		return nil
	case h.strategy() == actors.RestForOne:
		all = all[at:]
	}
	// An actor that has no instance yet is about to start anyway.
	return slices.DeleteFunc(all, func(h *Host) bool { return h.latest() == nil })
}

// suspendFor ends the actor's instance because failed, which may be the actor itself, has failed.
func (h *Host) suspendFor(failed *Host) {
	switch {
	case h == failed:
		h.suspend(errors.New("a method of the object has panicked"), !h.cancelsOnFailure)
	case h.settings.policy.On == actors.Stop:
		h.stop(h.stopError(errcode.Errorf("its sibling %s has failed", failed.privateName())), false)
		<-h.Broken()
	default:
		h.suspend(errcode.Errorf("its sibling %s has failed", failed.privateName()), false)
	}
}

// startAll starts suspended actors in order, until a constructor fails. It then returns that actor, the reason, and the
// actors after it.
func startAll(down []*Host) (failed *Host, reason any, rest []*Host) {
	for i, h := range down {
		if reason := h.start(); reason != nil {
			return h, reason, down[i+1:]
		}
	}
	return nil, nil, nil
}

// start makes the next instance of a suspended actor. If the constructor fails, start returns the reason, and its caller
// has to handle that failure.
func (h *Host) start() (reason any) {
	for {
		if h.parent != nil && h.parent.isEnding() {
			return nil // The parent is about to stop all its children.
		}
		x := h.nextInstance()
		if x == nil {
			return nil
		}
		h.process.instanceEnded()
		reason, isInterrupted := x.constructAside()
		if isInterrupted {
			h.suspendOnRequest()
			continue
		}
		if err := x.startError(); err != nil && reason != nil {
			h.supervisor.logger.Error("constructor failed", "object", h.Name(), "err", err)
		}
		return reason
	}
}

// constructAside runs the constructor on another goroutine, because it may exit that or never return, and waits for it.
// isInterrupted means that the caller has to carry out a request to restart the actor.
func (x *Instance) constructAside() (reason any, isInterrupted bool) {
	h, result := x.host, make(chan any, 1)
	requests := h.restartRequests()
	select {
	case <-requests: // Either x satisfies it, or x is down.
	default:
	}
	if h.strategy() == actors.OneForOne {
		requests = nil // The caller holds no lock that would hold up restartOnRequest.
	}
	isInterrupted = requests != nil && x.IsDown()
	go func() {
		defer close(result)
		x.construct(func(reason any) {
			if h.pause(x, reason) {
				result <- reason
			}
		})
	}()
	for !isInterrupted {
		select {
		case reason = <-result:
			return reason, false
		case <-h.Broken():
			return nil, false
		case <-requests:
			isInterrupted = x.IsDown()
		}
	}
	return nil, true
}

// spendRestart counts a restart, and returns the pause before it. If the policy allows none, the actor gives up.
func (h *Host) spendRestart(reason any) (backoff time.Duration, ok bool) {
	policy := &h.settings.policy
	// A top-level actor has no parent to restart it, and a constructor's error usually means that a dependency is down.
	isRetry := h.parent == nil && !h.settings.hasOwnBudget && h.latest().startError() != nil
	h.mu.Lock()
	budget := &h.restartsLocked().budget
	if isRetry {
		backoff, ok = budget.retry()
	} else {
		backoff, ok = budget.spend(time.Now())
	}
	spent := len(budget.times)
	h.mu.Unlock()
	switch {
	case ok:
	case policy.On == actors.Restart:
		h.giveUp(fmt.Sprintf("%d restarts within %v, and again: %v", spent, policy.Within, reason))
	default:
		h.giveUp(fmt.Sprint(reason))
	}
	return backoff, ok
}

// giveUp stops an actor that has failed and must not restart, and escalates the failure if its policy says so. All of its
// callers get the error, so outsiders don't see why: it may quote another caller's data.
func (h *Host) giveUp(why string) {
	stopped := errcode.Errorf("%s has stopped: %w", h.privateName(), errcode.Private(errors.New(why)))
	err := errcode.Failed(errcode.WithDetail(stopped, errcode.GaveUpID, nil), errcode.Stopped)
	on := h.settings.policy.On
	h.mu.Lock()
	h.restartsLocked().hasGivenUp = true
	h.mu.Unlock()
	h.tellGiveUp(why)
	switch {
	case h.Err() != nil: // It was stopped meanwhile.
	case h.parent != nil && on != actors.Stop:
		// The parent stops serving first, so whoever learns of this stop gets its next instance.
		parent, x := h.Parent(), h.parent.instance
		isFirst := h.parent.endCause() == nil && parent.pause(x, err)
		h.End(err)
		if isFirst {
			<-h.Broken()
			parent.report(x, err)
		}
	case h.parent == nil && on == actors.Escalate && h.owner != nil:
		h.owner.Escalated(err)
	}
	h.End(err)
}

// A giveUpOwner is an Owner that remembers why its actor has left the tree.
type giveUpOwner interface{ GaveUp(why string) }

// tellGiveUp tells the owner before the actor stops, so whoever learns of the stop can find the reason.
func (h *Host) tellGiveUp(why string) {
	o, ok := h.owner.(giveUpOwner)
	switch {
	case !ok || h.Err() != nil: // It was stopped meanwhile.
	case h.settings.policy.On == actors.Restart:
		o.GaveUp("it has used up its restarts: " + why)
	default:
		o.GaveUp("its policy doesn't restart it: " + why)
	}
}
