package turns

import "sync/atomic"

// Callers batches the calls of local goroutines. Those that get their results together tend to call again at once, so a call is deferred
// while woken callers have yet to run. It pays off for the remote calls of `bench deployed`.
type Callers struct {
	loop  *Loop
	woken atomic.Int32 // callers between Woke and Resumed
}

// Woke counts a caller that is about to be woken. That caller must call Resumed.
func (c *Callers) Woke() { c.woken.Add(1) }

// Resumed is called by a woken caller when it runs. The last one starts a goroutine for the batch. That goroutine usually begins when the
// caller blocks again, so the caller's own next call is still included.
func (c *Callers) Resumed() {
	if c.woken.Add(-1) == 0 {
		c.loop.flushElsewhere()
	}
}

// Do is Loop.Do for a call that may join a batch.
func (c *Callers) Do(call Event) {
	if c.woken.Load() == 0 {
		c.loop.Do(call)
	} else if c.loop.addDeferred(call) {
		c.loop.RunAdded()
	} else if c.woken.Load() == 0 { // The last caller has resumed meanwhile, and may have missed the call.
		c.loop.flush()
	}
}
