package streams

import "slices"

// An Item is a streaming call that was sent, or a batch of them.
type Item struct {
	stream                  *Stream
	number                  uint64
	hasFailed, isHandedOver bool
	older, newer            *Item
	runs                    []*run
	memory                  [2]*run // for runs
}

// Begin records the item that Next has returned l for. x must be zero, and stay where it is.
func (x *Item) Begin(l *Link) {
	s := l.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begun++
	x.stream, x.number, x.older, x.runs = s, s.begun, s.newest, x.memory[:0]
	if s.newest == nil {
		s.oldest = x
	} else {
		s.newest.newer = x
	}
	s.newest = x
	s.open.Add(1)
	if s.all == nil {
		s.all = newRun(Sender{})
	}
	x.joinLocked(s.all)
	x.joinCallerLocked(l.by)
}

// Join records that the item of l travels in the batch x, whose first item has the link first.
func (x *Item) Join(first, l *Link) {
	if !l.HasSameCaller(first) {
		x.stream.mu.Lock()
		defer x.stream.mu.Unlock()
		x.joinCallerLocked(l.by)
	}
}

func (x *Item) joinCallerLocked(by Caller) {
	if by.Sender.Slot != 0 {
		x.joinLocked(x.stream.needRunLocked(by.Sender))
	}
}

func (x *Item) joinLocked(r *run) {
	if !slices.Contains(x.runs, r) {
		x.runs = append(x.runs, r)
		if !r.isResumed {
			r.resumed, r.isResumed = Attempt(attempts.Load()), true
		}
		r.open++
		r.last = max(r.last, x.number)
	}
}

// End records the outcome of x, once. lost is reported if the program never gets err, perhaps by End itself. It may be nil.
func (x *Item) End(err error, lost Loss) {
	for _, f := range x.end(err, lost) {
		f()
	}
}

// end returns the functions that are due.
func (x *Item) end(err error, lost Loss) (due []func()) {
	s := x.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	if x.older == nil {
		s.oldest = x.newer
	} else {
		x.older.newer = x.newer
	}
	if x.newer == nil {
		s.newest = x.older
	} else {
		x.newer.older = x.older
	}
	x.older, x.newer = nil, nil
	s.open.Add(-1)
	for _, r := range x.runs {
		r.open--
		if err != nil {
			r.failure.add(x.number, err)
		}
	}
	if err == nil {
		return s.wakeLocked()
	}
	x.hasFailed = true
	if IsMoved(err) && s.all == x.runs[0] {
		s.markMovedLocked()
	}
	if x.number <= s.skipped && s.failed == nil {
		x.runs[0].isReported = false // The program has only got an earlier error.
	}
	if lost != nil && !x.runs[0].isReported && (x.number > s.excused || !lost.IsCanceled()) && s.prefersLocked(lost) {
		s.dropLossLocked()
		lost.Begin()
		if s.lost = lost; s.isClosed {
			due = append(due, func() { lost.End(true) })
		}
	}
	if !x.runs[0].isHandedOver { // Otherwise s may have started over after an earlier item of that run.
		s.failLocked(x.runs[0])
	}
	x.handOverLocked()
	return append(due, s.wakeLocked()...)
}

// HandOver is for go-capnp's clients, which can't call Reset. It says that the client which has sent x gets its outcome. If that is a
// failure, the client refuses all further calls by itself. So any later item comes from another client, and starts over. A later call
// still gets the error, because it may have passed that client's check a moment earlier.
func (x *Item) HandOver() {
	x.stream.mu.Lock()
	defer x.stream.mu.Unlock()
	x.isHandedOver = true
	x.handOverLocked()
}

func (x *Item) handOverLocked() {
	for _, r := range x.runs {
		r.isHandedOver = r.isHandedOver || x.hasFailed && x.isHandedOver
	}
}
