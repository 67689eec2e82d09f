package streams

import (
	"cmp"
	"slices"
	"sync/atomic"
)

// A Link connects a call to the streams that it belongs to or follows. It doesn't change once the call is sent.
type Link struct {
	Kind      Kind
	ID        uint32 // of the stream on the call's own reference, for its host; may be 0
	Continues bool   // The stream has earlier items, which must have gone to the same object.

	stream *Stream // of an item or a message
	by     Caller  // the same
	parts  []part  // the items that the call's results wait for

	has map[*Stream]bool // the streams of parts, if there are many
}

// A Kind says what kind of call a Link belongs to.
type Kind uint8

const (
	OfCall Kind = iota
	OfItem
	OfMessage // A one-way message stays behind the calls of a stream, and doesn't run if an item has failed.
)

// A part is the items of one stream that were sent before a call.
type part struct {
	stream   *Stream
	runs     runs
	last     uint64 // the number of the last item
	first    uint64 // the number of the first one that hadn't ended, or 0
	isPassed bool   // The reference is in the call's parameters.
	index    int    // of that reference: see Pass
}

// Message is the link of a one-way message that has no stream ahead of it.
var Message = &Link{Kind: OfMessage}

// Behind returns the link for a one-way message on the reference of s. If there is an error, the message must not be sent.
func (s *Stream) Behind(by Caller) (*Link, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.runsLocked(by)
	if all == (runs{}) {
		return Message, nil
	}
	return &Link{Kind: OfMessage, ID: s.id, stream: s, by: by}, s.refusalLocked(all)
}

// Follow returns l with the items of s, for a call on the reference of s. l, s and the result may be nil.
func (l *Link) Follow(s *Stream, by Caller) *Link { return l.add(s, by, false, 0) }

// AnyIndex stands for all references in the parameters.
const AnyIndex = -1

// Pass is like Follow, for a call that has the reference of s in its parameters, at index in their capability table.
func (l *Link) Pass(s *Stream, by Caller, index int) *Link { return l.add(s, by, true, index) }

// manyParts is the number of parts from which a Link keeps a set of their streams.
const manyParts = 16

func (l *Link) includes(s *Stream) bool {
	if l.has != nil {
		return l.has[s]
	}
	return slices.ContainsFunc(l.parts, func(p part) bool { return p.stream == s })
}

// with returns l with another part. l may be nil.
func (l *Link) with(p part) *Link {
	switch {
	case l == nil:
		l = new(Link)
	case l.parts == nil: // Items share their links.
		l = new(*l)
	}
	if l.parts = append(l.parts, p); len(l.parts) == manyParts {
		l.has = map[*Stream]bool{}
		for _, p := range l.parts {
			l.has[p.stream] = true
		}
	} else if l.has != nil {
		l.has[p.stream] = true
	}
	return l
}

func (l *Link) add(s *Stream, by Caller, isPassed bool, index int) *Link {
	if s == nil || l != nil && l.includes(s) {
		return l
	}
	p, id, earlier := s.part(by, isPassed)
	if p.index = index; p.runs != (runs{}) {
		if l = l.with(p); !isPassed && l.Kind == OfCall {
			l.ID, l.Continues = cmp.Or(l.ID, id), true
		}
	}
	for _, e := range earlier {
		if e.IsIdle() {
			s.forget(e)
		} else {
			l = l.add(e, by, isPassed, index)
		}
	}
	return l
}

// part returns the items that a call follows, and the ID that it needs for that, or 0.
func (s *Stream) part(by Caller, isPassed bool) (p part, id uint32, earlier []*Stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p = part{stream: s, runs: s.runsLocked(by), last: s.begun, isPassed: isPassed}
	if s.oldest != nil {
		p.first = s.oldest.number
	}
	for _, r := range p.runs {
		if r != nil && (r.open > 0 || s.failed == nil) { // The host would refuse a failed ID, although these items have run.
			id = s.id
		}
	}
	if isPassed && !slices.ContainsFunc(p.runs[:], (*run).mayFail) { // The call can stay an ordinary one, whose results may bypass this vat.
		p.runs = runs{}
	}
	return p, id, s.earlier
}

func (s *Stream) forget(earlier *Stream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.earlier = slices.DeleteFunc(slices.Clone(s.earlier), func(e *Stream) bool { return e == earlier })
}

// Stream returns the stream of an item.
func (l *Link) Stream() *Stream { return l.stream }

// HasSameCaller reports whether one Caller has sent the items of l and other.
func (l *Link) HasSameCaller(other *Link) bool { return l == other || l.by == other.by }

// Waits reports whether the results of the call depend on earlier items. l may be nil.
func (l *Link) Waits() bool { return l != nil && len(l.parts) > 0 }

// WaitsFor reports whether they depend on x.
func (l *Link) WaitsFor(x *Item) bool {
	return slices.ContainsFunc(l.parts, func(p part) bool { return p.stream == x.stream && x.number <= p.last })
}

// Passes reports whether the call passes on a reference whose items it waits for.
func (l *Link) Passes() bool {
	return slices.ContainsFunc(l.parts, func(p part) bool { return p.isPassed })
}

// A Passed is a stream on the reference at Index in a call's parameters.
type Passed struct {
	ID    uint32
	Index int
}

// OpenPassed returns the streams that the call passes on while they have items that haven't ended.
func (l *Link) OpenPassed() (all []Passed) {
	l.each(func(p part) {
		if p.isPassed && p.stream.HasOpenItems() {
			all = append(all, Passed{p.stream.id, p.index})
		}
	})
	return all
}

// Refusal reports the error of an item on the call's own reference, if that is known already. Then the call must not be sent. l may
// be nil.
func (l *Link) Refusal() (err error) {
	if l != nil {
		l.each(func(p part) {
			if err == nil && !p.isPassed && p.stream.doubt == certain {
				if err = p.errLocked(); err != nil {
					p.stream.reportLocked(p.runs)
				}
			}
		})
	}
	return err
}

// each calls f for each part, under the lock of its stream.
func (l *Link) each(f func(part)) {
	for _, p := range l.parts {
		func() {
			p.stream.mu.Lock()
			defer p.stream.mu.Unlock()
			f(p)
		}()
	}
}

// errLocked returns why the call after p must fail, as far as that is known.
func (p part) errLocked() error {
	for _, r := range p.runs {
		if r.err() != nil && r.failure.number <= p.last {
			return &Error{r.failure.err, r.after}
		}
	}
	for _, r := range p.runs {
		if r != nil && r.hasMoved {
			return &Error{ErrMoved, r.after}
		}
	}
	return nil
}

// isDecidedLocked reports whether the items of p have ended, or the others don't matter.
func (p part) isDecidedLocked() bool {
	if d := p.stream.doubt; d != certain {
		return d != asking
	}
	if p.errLocked() != nil {
		return true
	}
	for x := p.stream.oldest; x != nil && x.number <= p.last; x = x.newer {
		for _, r := range p.runs {
			if slices.Contains(x.runs, r) {
				return false
			}
		}
	}
	return true
}

// A Waiter is told once that Await has something new to say. Wake must not block.
type Waiter interface{ Wake() }

type waiter struct {
	part
	Waiter
	pending *atomic.Int32 // the parts of its link that are undecided
}

// A Verdict says whether the stream items that were sent before a call have succeeded, have failed, or are still pending.
type Verdict uint8

const (
	Pending        Verdict = iota
	Complete               // All items have run.
	Broken                 // An item on the call's own reference has failed, or has gone to another object.
	PassedIsBroken         // The same, for a reference in the parameters.
)

// Await returns the verdict. If that is Pending, w is woken when it may have changed, unless Leave comes first.
func (l *Link) Await(w Waiter) Verdict {
	l.Leave(w)
	v := Complete
	var pending *atomic.Int32
	l.each(func(p part) {
		switch {
		case !p.isDecidedLocked():
			if pending == nil {
				pending = new(atomic.Int32)
				pending.Store(1) // until all parts are listed
			}
			pending.Add(1)
			p.stream.waiters = append(p.stream.waiters, waiter{p, w, pending})
			if v == Complete {
				v = Pending
			}
		case p.stream.doubt != certain || p.errLocked() == nil:
		case !p.isPassed:
			v = Broken
		case v != Broken:
			v = PassedIsBroken
		}
	})
	if pending != nil && pending.Add(-1) == 0 {
		w.Wake()
	}
	return v
}

// Leave undoes Await.
func (l *Link) Leave(w Waiter) {
	l.each(func(p part) {
		p.stream.waiters = slices.DeleteFunc(p.stream.waiters, func(other waiter) bool { return other.Waiter == w })
	})
}

// wakeLocked returns the functions of the waiters for whom an item has failed, or all items of all streams are decided.
func (s *Stream) wakeLocked() (due []func()) {
	if len(s.waiters) == 0 {
		return nil
	}
	s.waiters = slices.DeleteFunc(s.waiters, func(w waiter) bool {
		isDue := w.isDecidedLocked()
		if isDue && (w.pending.Add(-1) == 0 || w.errLocked() != nil) {
			due = append(due, w.Wake)
		}
		return isDue
	})
	return due
}

// Finish is called when the call has ended with own, which is nil if it has succeeded. It reports the error that the caller has to
// get in place of that, or returns nil. A call that has succeeded must have waited until the verdict wasn't Pending.
func (l *Link) Finish(own error) (err error) {
	isRefused := IsMoved(own)
	l.each(func(p part) {
		if p.stream.doubt != certain {
			return
		}
		if isRefused && !p.isPassed && p.errLocked() == nil { // A relay of another vat doesn't know whose items have moved.
			p.stream.markMovedLocked()
		}
		if p.isPassed { // The recipient's calls have no link.
			p.checkRouteLocked()
			p.checkDelayLocked()
		}
		if failure := p.errLocked(); failure != nil {
			p.stream.reportLocked(p.runs)
			err = cmp.Or(err, failure)
		}
	})
	if own != nil || err != nil {
		return err
	}
	l.each(func(p part) {
		for _, r := range p.runs {
			if r != nil && r.last <= p.last && r.open == 0 && p.stream.doubt == certain {
				p.stream.endLocked(r)
			}
		}
	})
	return nil
}
