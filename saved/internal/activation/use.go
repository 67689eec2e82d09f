package activation

import "sync/atomic"

// uses orders the uses of all objects.
var uses atomic.Uint64

// Calls returns how many methods have begun.
func (o *Object) Calls() uint64 { return o.calls.Load() }

// LastUse returns a number that is greater for objects that were started or called later. isIdle is false while a
// method runs, or a server is opened or shut down.
func (o *Object) LastUse() (at uint64, isIdle bool) {
	if !o.mu.TryLock() {
		return 0, false
	}
	defer o.mu.Unlock()
	return o.usedAt, o.running == 0
}

// Deactivate shuts the server down, unless a method runs.
func (o *Object) Deactivate() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.running == 0 {
		o.closeLocked()
	}
}
