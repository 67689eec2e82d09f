package capnpbugs

// Future.Client leaves its promise locked if it finds the field in its map. So a program hangs if it takes answer.Field() twice before the
// results arrive.
//
// Usually the program calls the field in between, and AllowRetake prevents the bug. Otherwise none of our code runs between the two takes, and
// all that is left is to unlock the abandoned lock. Programs rely on that: docs/interop.md says that such results only arrive late.
//
// No issue is known, and go-capnp's main branch has the bug, too. Delete this file when the case "cp != nil" of Future.Client unlocks.

import (
	"runtime/debug"
	"time"

	"capnproto.org/go/capnp/v3"
)

const (
	suspectAfter = 10 * time.Millisecond // how long Resolve may block before we check the lock

	// After this many waits we search for the lock's holder. One long wait would expire during another promise's search, which stops
	// the world, and the program would get no time between searches.
	lockWaits, lockWait = 20, 5 * time.Millisecond
)

// AllowRetake lets the program take the fields of p again. Call it for each call on a field.
func (p *Promise) AllowRetake() {
	if isOn {
		p.withLock(func() { p.adoptFields() })
	}
}

// withLock runs f with go-capnp's lock. Only withLock and withLockIfFree may take it: lock_holders.go looks for their names.
func (p *Promise) withLock(f func()) {
	lock := promiseLock.addr(p.promise)
	lock.Lock()
	defer lock.Unlock()
	f()
}

func (p *Promise) withLockIfFree(f func()) (wasFree bool) {
	lock := promiseLock.addr(p.promise)
	if !lock.TryLock() {
		return false
	}
	defer lock.Unlock()
	f()
	return true
}

// isLocked reports whether p is locked at the moment, perhaps forever.
func (p *Promise) isLocked() bool { return !p.withLockIfFree(func() {}) }

// resolveUnlocking resolves p, even if the program takes a field twice before or meanwhile.
func (p *Promise) resolveUnlocking(results capnp.Ptr, err error) {
	late := time.AfterFunc(suspectAfter, p.watchLock)
	p.promise.Resolve(results, err)
	late.Stop()
	p.removeUser()
}

// watchLock unlocks p whenever its lock is abandoned, until go-capnp's Resolve has got past it.
func (p *Promise) watchLock() {
	for !p.isResolving.Load() {
		if p.unlockAbandoned() {
			p.call.WarnLate()
		} else {
			time.Sleep(lockWait)
		}
	}
}

// unlockAbandoned waits until p is not locked or has its results, and reports whether it had to unlock p itself.
//
// A holder can be descheduled for any time, so only this proves that the lock is abandoned: at one instant, a goroutine is asleep at the lock,
// and none is in code that holds it. That stays true until we unlock.
func (p *Promise) unlockAbandoned() (wasAbandoned bool) {
	p.unlocking.Lock() // Otherwise two callers could use the same proof, and both unlock.
	defer p.unlocking.Unlock()
	started, isFree := make(chan uint64, 1), make(chan struct{})
	go func() {
		started <- goroutineOf(string(debug.Stack()))
		p.withLock(func() { close(isFree) })
	}()
	for waiter := <-started; !wasAbandoned; {
		last := census.number.Load()
		for range lockWaits {
			select {
			case <-isFree:
				return false
			case <-time.After(lockWait):
			}
		}
		wasAbandoned = !promiseFields.isNil(p.promise) && isStuck(waiter, last) // The first take makes the map.

		// With the results, the lock gets holders that isStuck doesn't know, such as a FlowLimiter. So check this last.
		if p.isResolving.Load() {
			return false
		}
	}
	p.adoptFields() // Otherwise the next take would abandon the lock again.
	promiseLock.addr(p.promise).Unlock()
	return true
}
