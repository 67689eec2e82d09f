package lock

import (
	"context"
	"sync"
)

// A Lock is a mutex. Unlike with a sync.Mutex, the fake time of testing/synctest passes while others wait for it.
type Lock chan struct{}

// New returns a Lock that nobody holds.
func New() Lock { return make(Lock, 1) }

func (l Lock) Lock()   { l <- struct{}{} }
func (l Lock) Unlock() { <-l }

// TryLock locks l if nobody holds it.
func (l Lock) TryLock() bool {
	select {
	case l <- struct{}{}:
		return true
	default:
		return false
	}
}

// Signal wakes the reader of c. If the reader is busy, several signals count as one.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// A Counter counts things that run, from Begin to End. Unlike with a sync.WaitGroup, they may begin at any time, and a wait has a deadline.
type Counter struct {
	mu      sync.Mutex // guards the fields below
	running int
	idle    chan struct{} // closed when nothing runs; nil while nobody waits for that
}

func (c *Counter) Begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running++
}

func (c *Counter) End() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running--; c.running == 0 && c.idle != nil {
		close(c.idle)
		c.idle = nil
	}
}

// IsBusy reports whether something runs.
func (c *Counter) IsBusy() bool { return c.watch() != nil }

// AwaitIdle waits for a moment in which nothing runs. It returns false if ctx is done first.
func (c *Counter) AwaitIdle(ctx context.Context) bool {
	idle := c.watch()
	if idle == nil {
		return true
	}
	select {
	case <-idle:
		return true
	case <-ctx.Done():
		return false
	}
}

// watch returns a channel that is closed when nothing runs any more, or nil if nothing does now.
func (c *Counter) watch() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running > 0 && c.idle == nil {
		c.idle = make(chan struct{})
	}
	return c.idle
}

// An RWLock is like a Lock, for a sync.RWMutex. The zero value is unlocked. A waiting writer keeps new readers out.
type RWLock struct {
	mu        sync.Mutex // guards the fields below
	changed   sync.Cond
	readers   int
	hasWriter bool // that holds the lock, or waits for its readers
}

func (l *RWLock) Lock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.hasWriter {
		l.wait()
	}
	l.hasWriter = true
	for l.readers > 0 {
		l.wait()
	}
}

func (l *RWLock) Unlock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hasWriter = false
	l.changed.Broadcast()
}

func (l *RWLock) RLock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.hasWriter {
		l.wait()
	}
	l.readers++
}

func (l *RWLock) RUnlock() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.readers--; l.readers == 0 {
		l.changed.Broadcast()
	}
}

func (l *RWLock) wait() {
	if l.changed.L == nil {
		l.changed.L = &l.mu
	}
	l.changed.Wait()
}
