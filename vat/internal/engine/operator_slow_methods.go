package engine

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/base/goroutine"
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/base/syncutil"
)

// slowMethods logs the methods that block their object while no call waits, which a busyWatch never sees. A timer for each call would be
// expensive, so a vat has one, which looks at the goroutines that run methods. It stops when they have nothing left to log.
type slowMethods struct {
	isScheduled atomic.Bool // false while a look is under way, so that the turns which it misses schedule another

	mu       sync.Mutex // guards what follows
	timer    *time.Timer
	isClosed bool

	looking sync.Mutex      // guards what follows
	logged  map[string]bool // the IDs of the calls that are in the log, and ran at the last look
	limit   syncutil.LogLimit
}

func (s *slowMethods) noteTurn(e *Engine) {
	if !s.isScheduled.Load() {
		s.schedule(e, busyWarnAfter)
	}
}

// schedule sets the time of the next look.
func (s *slowMethods) schedule(e *Engine, wait time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch wasScheduled := s.isScheduled.Swap(true); {
	case s.isClosed, e.isAlone, wasScheduled && wait >= busyWarnAfter:
	case s.timer == nil:
		s.timer = time.AfterFunc(wait, func() { s.look(e) })
	default:
		s.timer.Reset(wait)
	}
}

// close stops the timer, which would keep the vat in memory.
func (s *slowMethods) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosed = true; s.timer != nil {
		s.timer.Stop()
	}
}

func (s *slowMethods) look(e *Engine) {
	for _, a := range s.findOverdue(e) {
		args, isAllowed := s.limit.Allow(maxBusyWarnings, time.Minute, a.logArgs()...)
		if isAllowed {
			e.Logger.Warn("a method blocks its object: if it is meant to take long, it should call Go first", args...)
		}
	}
}

// findOverdue returns the calls to log, and schedules the next look if others may become overdue.
func (s *slowMethods) findOverdue(e *Engine) (overdue []Active) {
	s.looking.Lock()
	defer s.looking.Unlock()
	s.isScheduled.Store(false)
	var busy []*binding
	eachRunning(func(_ goroutine.Handle, m *Incoming) {
		if b := m.at(); m.e == e && !m.wentOn.Load() {
			busy = append(busy, b)
		}
	})
	logged, isPending, oldest := map[string]bool{}, false, time.Duration(0)
	for _, b := range busy {
		m := b.holder()
		if m == nil { // It is between two messages of a series, which begin without noteTurn.
			isPending = true
			continue
		}
		a := Active{m, b}
		age := a.Age(time.Now())
		switch {
		case age < busyWarnAfter || m.stage.load() != running:
			isPending, oldest = true, max(oldest, age%busyWarnAfter)
		case m.IsLongLived(), m.class() == stop.Background:
		case a.Queued() > 0 && !s.logged[a.ID()]: // Its busyWatch is about to log it, unless the queued calls leave first.
			isPending = true
		default:
			logged[a.ID()] = true
			if !s.logged[a.ID()] {
				overdue = append(overdue, a)
			}
		}
	}
	if s.logged = logged; isPending {
		s.schedule(e, max(busyWarnAfter-oldest, busyPollInterval))
	}
	return overdue
}

// claim reports whether a busyWatch is the first to log a call.
func (s *slowMethods) claim(a Active) bool {
	s.looking.Lock()
	defer s.looking.Unlock()
	if s.logged == nil {
		s.logged = map[string]bool{}
	}
	isNew := !s.logged[a.ID()]
	s.logged[a.ID()] = true
	return isNew
}

// eachRunning calls f for each goroutine of the process that is running a method. f must not keep m, which may be a frame.
func eachRunning(f func(g goroutine.Handle, m *Incoming)) {
	inspectors.Add(1)
	defer inspectors.Add(-1)
	for g, m := range runningOn.All {
		f(g, m)
	}
}
