package streams

import (
	"cmp"
	"errors"
	"slices"

	"github.com/vatwork/vatwork/internal/base/errcode"
)

const movedCode errcode.Code = errcode.StreamMoved

// ErrMoved is the error of a call whose stream has gone to another object. It has the type failed, because repeating only that call
// would succeed without the items.
var ErrMoved = moved("some items of the stream have gone to another object, because the reference has moved or is balanced")

// ErrRestarted is like ErrMoved, for a call that another instance of the same object gets.
var ErrRestarted = moved("earlier items of the stream were only in the memory of an instance that has restarted or moved since")

func moved(why string) error {
	return errcode.Failed(errors.New(why+": call WaitStreaming, and send the stream again"), movedCode)
}

// IsMoved reports whether err is one of these two, of any vat.
func IsMoved(err error) bool { return errors.Is(err, movedCode) }

// A Relay passes calls on to an object that can change.
type Relay interface {
	// Object returns a number that grows when calls begin to go to another object, or Several.
	Object() uint32

	// HasLeftStuck reports whether the relay has stopped waiting for that object, or a later one, whose vat still answers.
	HasLeftStuck(object uint32) bool
}

// Several stands for the objects of a relay that spreads its calls.
const Several = 1<<32 - 1

// A stop is a relay on the route of a run, and its object when the first item passed.
type stop struct {
	relay   Relay
	object  uint32
	isLossy bool // see Link.Pin
}

// Visit is called when a relay is about to pass the call on to its object. It returns false if the relay has to refuse it with ErrMoved.
func (l *Link) Visit(relay Relay) (mayPass bool) {
	return (l.stream == nil || l.stream.visit(l, relay)) && !l.HasMoved()
}

// HasMoved reports whether the items that the call follows have gone to another object than the call would.
func (l *Link) HasMoved() (has bool) {
	l.each(func(p part) {
		if !p.isPassed && p.stream.doubt == certain && p.checkRouteLocked() {
			has = true
		}
	})
	return has
}

// visit is Visit for an item or a message. An item that was accepted before the move goes on, so that a log loses nothing.
func (s *Stream) visit(l *Link, relay Relay) (mayPass bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.runsLocked(l.by)
	if l.Kind == OfMessage {
		return !part{runs: all}.checkRouteLocked()
	}
	for _, r := range all {
		if r != nil {
			r.addStop(stop{relay: relay, object: relay.Object()})
		}
	}
	return true
}

// Pin records that the effect of the item l is lost when relay leaves the given object.
func (l *Link) Pin(relay Relay, object uint32) {
	l.stream.mu.Lock()
	defer l.stream.mu.Unlock()
	for _, r := range l.stream.runsLocked(l.by) {
		if r != nil {
			r.addStop(stop{relay, object, true})
		}
	}
}

// addStop keeps the first object of each relay, and notes a second one.
func (r *run) addStop(x stop) {
	if i := slices.IndexFunc(r.route, func(other stop) bool { return other.relay == x.relay }); i < 0 {
		r.route = append(r.route, x)
	} else if first := r.route[i]; first.object == Several {
		r.isSpread = true
	} else if first != x {
		r.hasMoved = true
	}
}

// hasLeft is like isStale, but false for a group, whose items may go on, and for a relay that refuses items itself.
func (x stop) hasLeft() bool { return x.object != Several && !x.isLossy && x.isStale() }

// isStale reports whether the relay would send a call to another object now.
func (x stop) isStale() bool { return x.object == Several || x.relay.Object() != x.object }

// SkipsStuckItems reports whether WaitStreaming should return without waiting for unfinished items. It should if the caller has
// already received the stream's error, and the name has moved away from a stalled object. A skipped item that fails later is reported then.
func (s *Stream) SkipsStuckItems(by Caller) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.runsLocked(by)
	own := cmp.Or(all[1], all[0])
	if own == nil || !own.isReported || s.oldest == nil {
		return false
	}
	if s.oldest.number > s.skipped && !slices.ContainsFunc(own.route, stop.isStuck) {
		return false
	}
	s.skipped = s.begun
	return true
}

func (x stop) isStuck() bool { return x.hasLeft() && x.relay.HasLeftStuck(x.object) }

// checkRouteLocked finds the runs of p whose route leads to another object by now, and reports whether there are any.
func (p part) checkRouteLocked() (hasMoved bool) {
	for _, r := range p.runs {
		if r != nil && (r.hasMoved || slices.ContainsFunc(r.route, stop.isStale)) {
			r.hasMoved, hasMoved = true, true
		}
	}
	return hasMoved
}

func (s *Stream) markMovedLocked() {
	if s.all != nil {
		s.all.hasMoved = true
	}
	for _, r := range s.bySender {
		r.hasMoved = true
	}
}

// Delay is called when a relay makes the call wait for a former host. The calls of a reference's recipient don't wait, so they may
// overtake an item. l may be nil.
func (l *Link) Delay() {
	if l == nil || l.Kind != OfItem {
		return
	}
	s := l.stream
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delayed = s.begun
}

// checkDelayLocked counts it as a move if the recipient's calls may have overtaken the items of p.
func (p part) checkDelayLocked() {
	for _, r := range p.runs {
		if r != nil && p.first != 0 && p.stream.delayed >= p.first {
			r.hasMoved = true
		}
	}
}
