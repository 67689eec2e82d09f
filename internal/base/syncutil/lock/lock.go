package lock

import (
	"context"
	"math"

	"golang.org/x/sync/semaphore"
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

// An RWLock is like a Lock, for a sync.RWMutex. A waiting writer keeps new readers out.
type RWLock struct{ s *semaphore.Weighted }

// NewRW returns an RWLock that nobody holds.
func NewRW() RWLock { return RWLock{semaphore.NewWeighted(math.MaxInt64)} }

// Acquire can't fail with a context that never ends.
func (l RWLock) Lock()    { _ = l.s.Acquire(context.Background(), math.MaxInt64) }
func (l RWLock) Unlock()  { l.s.Release(math.MaxInt64) }
func (l RWLock) RLock()   { _ = l.s.Acquire(context.Background(), 1) }
func (l RWLock) RUnlock() { l.s.Release(1) }
