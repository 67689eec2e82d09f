package streams

import (
	"errors"
	"slices"

	"github.com/vatwork/vatwork/internal/base/errcode"
)

const movedCode errcode.Code = errcode.StreamMoved

// ErrMoved is the error of a call whose stream has gone to another object. It has the type failed, because repeating only that call
// would succeed without the items.
var ErrMoved = errcode.Failed(errors.New("some items of the stream before this call have gone to another object, because the reference "+
	"has moved or is balanced: send the stream again, or to a reference from Lookup"), movedCode)

// IsMoved reports whether err is ErrMoved, of any vat.
func IsMoved(err error) bool { return errors.Is(err, movedCode) }

// A Relay passes calls on to an object that can change.
type Relay interface {
	// Object returns a number that grows when calls begin to go to another object, or Several.
	Object() uint32
}

// Several stands for the objects of a relay that spreads its calls.
const Several = 1<<32 - 1

// A stop is a relay on the route of a run, and its object when the first item passed.
type stop struct {
	relay  Relay
	object uint32
}

// Visit is called when a relay is about to pass the call on to its object. It returns false if the relay has to refuse it with ErrMoved.
func (l *Link) Visit(relay Relay) (mayPass bool) {
	if l.Kind == OfItem {
		l.stream.visit(l.by, relay)
	}
	mayPass = true
	l.each(func(p part) {
		if !p.isPassed && p.stream.doubt == certain && p.checkRouteLocked() {
			mayPass = false
		}
	})
	return mayPass
}

func (s *Stream) visit(by Caller, relay Relay) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.runsLocked(by) {
		if r != nil {
			r.addStop(stop{relay, relay.Object()})
		}
	}
}

// addStop keeps the first object of each relay.
func (r *run) addStop(x stop) {
	if !slices.ContainsFunc(r.route, func(other stop) bool { return other.relay == x.relay }) {
		r.route = append(r.route, x)
	}
}

// isStale reports whether the relay would send a call to another object now.
func (x stop) isStale() bool { return x.object == Several || x.relay.Object() != x.object }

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
