package flow

import "time"

// A pace sizes the window of a stream by the delay of its calls. The window has to cover the bandwidth-delay product of
// the link. Anything beyond that only waits in a queue, ahead of all other calls to the peer. So a pace aims at a round
// trip of one and a half times the shortest one: once per round trip, it times the call that fills the window, and scales
// the window by the ratio of the two. The mutex of its Window guards it.
type pace struct {
	trunk *Trunk
	limit int // bytes in flight
	last  int // size of the latest call, which predicts the next

	aloneSince time.Time // when a call began that had none ahead of it; zero once a call has ended
	sample     sample
	previous   time.Duration // the round trip of the sample before

	samples    int       // so far
	late       int       // consecutive samples beyond the aim
	lateSince  time.Time // of the first of them
	isDraining bool      // the next call waits until it has none ahead of it, to measure the shortest round trip
}

// A sample times one call. Streaming calls end in order.
type sample struct {
	began        time.Time
	bytes, calls int // in flight at its beginning, itself included
	left         int // calls that have to end; 0 if no call is timed
}

const (
	firstWindow = 128 << 10
	minWindow   = 64 << 10
	minCalls    = 2 // in any window, so that one call is on the wire while the other one's answer returns

	// minQueueDelay is the least delay that a pace aims at beyond the shortest round trip. Schedulers cause that much.
	minQueueDelay = 5 * time.Millisecond

	// lateSamples is how many samples show that a smaller window doesn't help: the route has become longer, or others fill it.
	lateSamples = 4
)

// moveTo makes p follow the trunk t.
func (p *pace) moveTo(t *Trunk) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p.trunk, p.limit, p.samples, p.late, p.sample = t, max(t.window, firstWindow), 0, 0, sample{}
}

// hasRoom reports whether another call fits beside those in flight, with spare bytes left over.
func (p *pace) hasRoom(bytes, calls, spare int) bool {
	return calls == 0 || !p.isDraining && (calls < minCalls || bytes+p.last+spare <= p.limit)
}

// begin records a call of this size. bytes and calls are in flight, the new one included. isCapped says that another limit
// allows no more.
func (p *pace) begin(size, bytes, calls int, isCapped bool) {
	if p.trunk == nil {
		p.moveTo(new(Trunk))
	}
	p.last = size
	if calls == 1 {
		p.aloneSince, p.isDraining = time.Now(), false
	}
	if p.sample.left == 0 && (isCapped || !p.hasRoom(bytes, calls, 0)) {
		p.sample = sample{began: time.Now(), bytes: bytes, calls: calls, left: calls}
		p.isDraining = p.samples == 0 // The first calls may have waited for the connection, too.
	}
}

// end records the end of the oldest call.
func (p *pace) end() {
	if !p.aloneSince.IsZero() {
		p.trunk.measured(time.Since(p.aloneSince))
		p.aloneSince = time.Time{}
	}
	if p.sample.left > 0 {
		if p.sample.left--; p.sample.left == 0 {
			p.adapt(time.Now())
		}
	}
}

// measured records a round trip.
func (t *Trunk) measured(took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.shortest == 0 || took < t.shortest {
		t.shortest = max(took, 1)
	}
}

// IsNear reports whether a round trip is known to take less than minDistance. t may be nil.
func (t *Trunk) IsNear() bool {
	if t == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.shortest != 0 && t.shortest < minDistance
}

// adapt sets the window by the sample, which has just ended.
func (p *pace) adapt(now time.Time) {
	t, s := p.trunk, p.sample
	took, previous := max(now.Sub(s.began), 1), p.previous
	p.previous = took
	p.samples++
	t.measured(took)
	t.mu.Lock()
	defer t.mu.Unlock()
	queue := max(t.shortest/2, minQueueDelay)
	aim := t.shortest + queue
	scaled := func(took time.Duration) int { return int(float64(s.bytes) * min(float64(aim)/float64(took), 2)) }
	if took <= aim {
		p.late, t.onTimeAt = 0, now
	} else if p.late++; p.late == 1 {
		p.lateSince = now
	}
	switch {
	case s.calls <= minCalls && max(took, previous)-t.shortest <= queue/8:
		// Scaling would never reach the next whole call. One sample isn't enough: any pause of the sender empties so short a queue.
		p.limit = max(p.limit, s.bytes+p.last)
	case s.calls > minCalls && took-t.shortest <= queue/8:
		p.limit = max(p.limit, 2*s.bytes)
	case took <= aim:
		p.limit = max(p.limit, scaled(took))
	case p.late > 1: // A single late sample may be a pause of the garbage collector.
		p.limit = max(scaled(min(took, previous)), s.bytes/2, minWindow)
	}
	if p.late >= lateSamples && t.onTimeAt.Before(p.lateSince) {
		p.late, p.isDraining, t.shortest = 0, true, 0
	}
	t.window = p.limit
}
