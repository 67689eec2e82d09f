package capnpbugs

// Future.Client leaves its promise locked if the field was taken before. So a program hangs that makes two calls on answer.Field() before the
// results arrive.
//
// No issue is known, and go-capnp's main branch has the bug, too. Delete this file when the case "cp != nil" of Future.Client unlocks.

import (
	"reflect"
	"time"

	"capnproto.org/go/capnp/v3"
)

// AllowRetake lets the program take the field at transform again, because a call was made on it. It does nothing once p
// resolves: go-capnp reads the fields without a lock then.
func (p *Promise) AllowRetake(transform []capnp.PipelineOp) {
	if !isOn {
		return
	}
	name := make([]byte, 0, 2*len(transform)+1)
	for _, op := range transform {
		name = append(name, byte(op.Field), byte(op.Field>>8)) // as go-capnp does it
	}
	mu := promiseLock.of(p.promise)
	mu.Lock()
	defer mu.Unlock()
	if *promiseCaller.of(p.promise) != nil {
		forget(p.promise, string(name))
	}
}

// forget renames a field, so that the next take makes a new client. When p resolves, go-capnp still finds the field: it ignores an odd byte at
// the end of a name. The caller must hold the lock of p, which has not resolved.
func forget(p *capnp.Promise, name string) {
	fields := takenFields(p)
	key := func(name string) reflect.Value { return reflect.ValueOf(name).Convert(fields.Type().Key()) }
	field := fields.MapIndex(key(name))
	if !field.IsValid() {
		return
	}
	for i := range 256 {
		if other := key(name + string([]byte{byte(i)})); !fields.MapIndex(other).IsValid() {
			fields.SetMapIndex(other, field)
			fields.SetMapIndex(key(name), reflect.Value{})
			return
		}
	}
}

// isLocked reports whether p is locked at the moment, perhaps forever.
func (p *Promise) isLocked() bool {
	mu := promiseLock.of(p.promise)
	if !mu.TryLock() {
		return true
	}
	mu.Unlock()
	return false
}

// lockedTooLong is how long go-capnp may take to resolve a promise before we suspect an abandoned lock.
const lockedTooLong = 10 * time.Millisecond

// resolveUnlocking resolves p, even if the program takes a field twice before or meanwhile.
func (p *Promise) resolveUnlocking(results capnp.Ptr, err error) {
	late := time.AfterFunc(lockedTooLong, func() {
		for p.unlockAbandoned() {
			p.call.WarnLate()
		}
	})
	p.promise.Resolve(results, err)
	late.Stop()
	p.removeUser()
}

// unlockAbandoned waits until p is not locked. It returns true if it had to unlock p itself, because go-capnp has left the lock behind.
//
// Only such a lock is held for long: go-capnp never waits while it holds the lock, and a sync.Mutex serves those who wait for it in their
// order, however busy it is. unlockAbandoned looks at the clock 20 times, in case that the whole process was suspended meanwhile.
func (p *Promise) unlockAbandoned() (wasAbandoned bool) {
	p.unlocking.Lock() // Otherwise two callers could time out together, and both unlock.
	defer p.unlocking.Unlock()
	mu, isFree := promiseLock.of(p.promise), make(chan struct{})
	go func() {
		mu.Lock()
		close(isFree)
		mu.Unlock()
	}()
	for range 20 {
		select {
		case <-isFree:
			return false
		case <-time.After(5 * time.Millisecond):
		}
	}
	for _, key := range takenFields(p.promise).MapKeys() {
		if key.Len()%2 == 0 { // otherwise it was renamed before
			forget(p.promise, key.String())
		}
	}
	mu.Unlock()
	return true
}
