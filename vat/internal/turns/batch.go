package turns

// Events that are handled together share the work between turns, and their messages share a write, which wakes the peer once. So an event
// waits in the queue if more are known to come: the results of the other methods that a reader runs (Reader.Finish), and the next calls of
// callers that were woken together (Loop.Join).

// maxDeferred is how many events wait for more. With more, the peer would have nothing to do meanwhile.
const maxDeferred = 32

// Defer adds an event that is in no hurry. It is handled with the next event, or after checkEvery. Like Post, Defer handles nothing itself.
func (l *Loop) Defer(e Event) {
	if l.Schedule != nil {
		l.Post(e)
	} else if l.addDeferred(e) {
		l.continueLater()
	}
}

// addDeferred adds e to the queue. If it returns true, enough events wait, and the caller must run the loop.
func (l *Loop) addDeferred(e Event) (mustRun bool) {
	defer l.jobs.watch()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.appendLocked(e)
	n := len(l.queue)
	return (n >= maxDeferred || l.Limit > 0 && 2*n >= l.Limit) && l.claimLocked() // A full loop refuses calls.
}

// settleLater leaves the deferred events, if there are any, to another goroutine.
func (l *Loop) settleLater() {
	if l.claim() {
		l.continueLater()
	}
}

// Finish adds the event that a part of a job leaves, between Begin and End, and ends that part as End does. The event waits until r has
// run its other jobs. r may be nil.
func (l *Loop) Finish(r *Reader, step uint64, e Event) (isReading bool) {
	if r == nil {
		l.Do(e)
		return true
	}
	r.hasDeferred.Store(true)
	if l.addDeferred(e) {
		l.run()
	}
	if r.End(step) {
		return true
	}
	l.settleLater() // The goroutine that reads on may have looked too early.
	return false
}

// settling is the last job of a reader: it handles the deferred events.
type settling Loop

func (s *settling) Run(r *Reader) bool {
	step := r.Begin()
	if l := (*Loop)(s); l.claim() {
		l.run()
	}
	return r.End(step)
}

// Woke counts a caller that is about to be woken. That caller must call Resumed.
func (l *Loop) Woke() { l.woken.Add(1) }

// Resumed is called by a woken caller when it runs. The last one starts a goroutine for the calls that the others have made meanwhile.
// That goroutine begins when the caller waits again, so that its next call goes along, or some microseconds later on another processor.
func (l *Loop) Resumed() {
	if l.woken.Add(-1) == 0 {
		l.settleLater()
	}
}

// Join is like Do, but while woken callers have yet to run, e waits for their next calls.
func (l *Loop) Join(e Event) {
	switch {
	case l.woken.Load() == 0 || l.Schedule != nil:
		l.Do(e)
	case l.addDeferred(e), l.woken.Load() == 0 && l.claim():
		l.run()
	}
}
