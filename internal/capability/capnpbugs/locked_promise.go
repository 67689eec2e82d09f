package capnpbugs

// Future.Client leaves its promise locked if it finds the field in its map. So a program hangs if it takes answer.Field() twice before the
// results arrive.
//
// Usually the program calls the field in between, and AllowRetake prevents the bug. Otherwise none of our code runs between the two takes, and
// all that is left is to unlock the abandoned lock. Programs rely on that: docs/interop.md says that such results only arrive late.
//
// No issue is known, and go-capnp's main branch has the bug, too. Delete this file when the case "cp != nil" of Future.Client unlocks.

import (
	"time"

	"capnproto.org/go/capnp/v3"
)

const (
	suspectAfter = 10 * time.Millisecond // how long Resolve may block before we check the lock

	// A lock is abandoned if it stays locked for this many waits. One long wait would also end if the whole process was suspended.
	lockWaits, lockWait = 20, 5 * time.Millisecond
)

// AllowRetake lets the program take the fields of p again. Call it for each call on a field.
func (p *Promise) AllowRetake() {
	if !isOn {
		return
	}
	lock := promiseLock.addr(p.promise)
	lock.Lock()
	defer lock.Unlock()
	p.adoptFields()
}

// isLocked reports whether p is locked at the moment, perhaps forever.
func (p *Promise) isLocked() bool {
	lock := promiseLock.addr(p.promise)
	if !lock.TryLock() {
		return true
	}
	lock.Unlock()
	return false
}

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

// unlockAbandoned waits until p is not locked, and reports whether it had to unlock p itself.
//
// Until the results arrive, only an abandoned lock stays locked for long: go-capnp doesn't block while it holds the lock, and a sync.Mutex
// doesn't starve a waiter. From then on the lock can't be abandoned, but go-capnp holds it while it calls the program's FlowLimiter.
func (p *Promise) unlockAbandoned() (wasAbandoned bool) {
	p.unlocking.Lock() // Otherwise two callers could time out together, and both unlock.
	defer p.unlocking.Unlock()
	lock, isFree := promiseLock.addr(p.promise), make(chan struct{})
	go func() {
		lock.Lock()
		close(isFree)
		lock.Unlock()
	}()
	for range lockWaits {
		select {
		case <-isFree:
			return false
		case <-time.After(lockWait):
		}
	}
	if p.isResolving.Load() {
		return false
	}
	p.adoptFields() // Otherwise the next take would abandon the lock again.
	lock.Unlock()
	return true
}
