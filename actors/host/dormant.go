package host

import (
	"context"
	"time"

	lazy "github.com/vatwork/vatwork/internal/core/dormant"
)

// This file has the transitions into and out of the state dormant. Package internal/core/dormant documents its methods.

const lazyShutdownLimit = 30 * time.Second // how long a call waits for a persisted object's Shutdown; beyond: the object is reactivated anyway

// An activated holds what the lazy constructor has made for a scope. Host.mu guards it.
type activated struct {
	lazy.Activation
	callbacks   int32 // those of Instance.running that are the scope's callbacks
	holdsTimers bool  // see lazy.Actor.HoldTimers
}

// A lazyInstance is the scope of an instance that begins dormant.
type lazyInstance Scope

func (l *lazyInstance) Activate(caller, ctx context.Context) (lazy.Activation, error) {
	x, h := l.instance, l.instance.host
	for {
		h.mu.Lock()
		switch {
		case l.activated != nil:
			a := l.activated.Activation
			l.activated.holdsTimers = false // The method may wait for a timer.
			h.mu.Unlock()
			return a, nil
		case h.instance != x || h.state > dormant:
			h.mu.Unlock()
			return nil, lazy.ErrDeactivated
		case h.state == dormant:
			h.state = starting
			queue, isOfVat := h.queue.(vatQueue)
			h.mu.Unlock()
			if isOfVat { // Otherwise a connection's calls would load their objects one after the other.
				queue.LeaveReader()
			}
			return l.construct(ctx, h.dormant.Open)
		}
		ready := h.readyLocked() // An interceptor has called Go, so another method got here first.
		h.mu.Unlock()
		select {
		case <-ready:
		case <-caller.Done():
			return nil, caller.Err()
		}
	}
}

// construct runs the lazy constructor. If that fails, the instance ends with the timers and children that it has by then.
func (l *lazyInstance) construct(ctx context.Context, open func(context.Context, lazy.Instance) (lazy.Activation, error)) (a lazy.Activation, err error) {
	x, h := l.instance, l.instance.host
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if a == nil {
			x.isDown.Store(true)
		} else {
			around := l.runCallback
			l.around.Store(&around)
			l.activated, x.shutdown = &activated{Activation: a}, a.Shutdown
		}
		if h.instance == x && h.state == starting {
			h.state = serving
			h.wakeLocked()
		}
	}()
	return open(ctx, l)
}

func (l *lazyInstance) runCallback(ctx context.Context, f func(context.Context)) {
	count := func(n int32) {
		l.instance.host.mu.Lock()
		defer l.instance.host.mu.Unlock()
		l.activated.callbacks += n
	}
	count(1)
	defer count(-1)
	l.activated.RunCallback(ctx, f)
}

func (l *lazyInstance) Expire() {
	x, h := l.instance, l.instance.host
	h.mu.Lock()
	defer h.mu.Unlock()
	x.isDown.Store(true)
	if x.running.Len() == 0 {
		x.endIfExpiredLocked()
	}
}

// endIfExpiredLocked deactivates an instance that is down although it has not failed.
func (x *Instance) endIfExpiredLocked() {
	if h := x.host; h.isLazy && x.IsDown() && h.instance == x && h.hasInstanceLocked() {
		h.deactivateLocked(true)
	}
}

// isDeactivated reports whether deactivateLocked has retired the instance.
func (x *Instance) isDeactivated() bool { return x.Err() == lazy.ErrDeactivated }

// deactivateLocked begins to replace the instance by a dormant one, and returns a channel that is closed after that.
// Unlike a restart, this is not part of the actor's history.
func (h *Host) deactivateLocked(sparesMethods bool) <-chan struct{} {
	x, done := h.instance, make(chan struct{})
	h.state = restarting
	x.retireLocked(lazy.ErrDeactivated)
	go func() {
		defer close(done)
		x.end(sparesMethods)
		if next := h.nextInstance(); next != nil {
			h.process.instanceEnded()
			next.construct(func(reason any) { h.fail(next, reason) })
		}
	}()
	return done
}

// A lazyHost is a Host whose instances begin dormant.
type lazyHost Host

func (l *lazyHost) Usage(inTurn bool) lazy.Usage {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.usageLocked(inTurn)
}

func (l *lazyHost) usageLocked(inTurn bool) lazy.Usage {
	x := l.instance
	switch {
	case l.state == stopped:
		return lazy.Dormant
	case x == nil: // The actor has joined the tree, and is about to begin.
		return lazy.Busy
	}
	others := x.running.Len()
	if inTurn {
		others--
	}
	switch {
	case l.state == dormant && others <= 0:
		return lazy.Dormant
	case l.state != serving:
		return lazy.Busy
	case others <= 0:
		return lazy.Idle
	case x.scope.activated != nil && others == x.scope.activated.callbacks:
		return lazy.InCallback
	}
	return lazy.Busy
}

func (l *lazyHost) Deactivate(inTurn bool) (lazy.Usage, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	usage := l.usageLocked(inTurn)
	if usage == lazy.Dormant || usage == lazy.Busy {
		return usage, nil
	}
	return usage, (*Host)(l).deactivateLocked(false)
}

func (l *lazyHost) Discard() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state != serving {
		return nil
	}
	return (*Host)(l).deactivateLocked(true)
}

func (l *lazyHost) HoldTimers(holds bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if x := l.instance; x != nil && x.scope != nil && x.scope.activated != nil {
		x.scope.activated.holdsTimers = holds
	}
}

// holdsTimers reports whether the scope's timers and monitors are postponed.
func (s *Scope) holdsTimers() bool {
	h := s.Host()
	if !h.isLazy {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return s.activated != nil && s.activated.holdsTimers
}

func (l *lazyHost) Instance(ctx context.Context) lazy.Instance { return (*lazyInstance)(ScopeOf(ctx)) }

// shareID reports whether h may join the tree although another actor has its id. A key can be any text, so the name of a
// durable object may equal that of a child of another actor. It also equals that of the object's previous actor, which
// may still be answering its last calls. A new durable actor takes the PID from an old one. Otherwise the first actor keeps
// it. The caller holds the mutex of h's family.
func (s *Supervisor) shareID(h *Host) bool {
	id := h.process.id
	other := s.lookup(id)
	switch {
	case other == nil: // It has just stopped.
		return s.pids(id).SetIfAbsent(id, &h.process)
	case h.isLazy && other.isLazy: // They are in the same family.
		other.hasNoPID = true
		s.pids(id).Remove(id)
		h.hasNoPID = !s.pids(id).SetIfAbsent(id, &h.process)
	case h.isLazy || other.isLazy:
		h.hasNoPID = true
	default:
		return false
	}
	return true
}

// freeID removes the PID of an actor that has stopped.
func (s *Supervisor) freeID(h *Host) {
	if h.isLazy { // Only then can hasNoPID change.
		s.top.mu.Lock()
		defer s.top.mu.Unlock()
	}
	if !h.hasNoPID {
		s.pids(h.process.id).Remove(h.process.id)
	}
}

// Dormant returns Config.Dormant.
func (h *Host) Dormant() *lazy.Config { return h.dormant }
