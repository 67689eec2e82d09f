package engine

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file lets calls through relays enter a local mailbox without the loop, like those on a reference that has settled.
// Unlike that, the route can change, so a sender keeps it open while it enters the mailbox.
// It pays off for local calls and messages by Find in `bench deployed`.

// A Switch stands for the time that a relay has one session.Pass.
type Switch struct {
	session.Pass
	Source *Source // of the relay

	entering sync.RWMutex // Senders hold it for reading, and don't wait for anything meanwhile.
	isClosed atomic.Bool
}

// A Switcher is the host of a relay.
type Switcher interface {
	// Switch returns the current switch, or nil. It is called in a turn.
	Switch() *Switch
}

// Close makes later calls go through the loop. s may be nil.
func (s *Switch) Close() {
	if s != nil {
		s.isClosed.Store(true)
	}
}

// CloseAndWait is like Close, and waits until the earlier calls are in their mailbox. It must not be called in a turn.
func (s *Switch) CloseAndWait() {
	if s != nil {
		s.entering.Lock()
		defer s.entering.Unlock()
		s.Close()
	}
}

// A shortcut is a route through relays to an object of this vat. A durable object has two: the caller's and the host's.
type shortcut struct {
	switches [2]*Switch // nil at the end
	binding  *binding
	route    uint32 // see session.Object.Route
}

// shortcutOf returns the shortcut from d, in a turn. Its binding is nil if there is none.
func shortcutOf(d graph.Destination) (s shortcut) {
	for i := range s.switches {
		o, _ := fixedEnd(d).(*session.Object)
		if o == nil || o.Pass == nil {
			break
		}
		s.switches[i] = o.Host.(Switcher).Switch()
		s.route = cmp.Or(o.Route, s.route)
		d = o.Pass.To
	}
	if s.switches[0] != nil {
		s.binding = settledOn(d)
	}
	return s
}

// findShortcut updates the shortcut of r, in a turn, and returns the object that it leads to, or nil.
func (r *Ref) findShortcut() *binding {
	now, known := shortcutOf(r.to), r.shortcut.Load()
	switch {
	case now.binding == nil && known != nil:
		r.shortcut.Store(nil)
	case now.binding != nil && (known == nil || *known != now):
		r.shortcut.Store(new(now))
	}
	if last := now.lastRelay(); r.source != nil && r.source.last.Load() != last {
		r.source.last.Store(last)
	}
	return now.binding
}

// lastRelay returns the relay before the object, or nil if s leads to none.
func (s *shortcut) lastRelay() *Source {
	if s.binding == nil {
		return nil
	}
	return cmp.Or(s.switches[1], s.switches[0]).Source
}

// hasCallsInTransit reports whether calls on any reference to the relays of s may not be in the mailbox yet.
func (s *shortcut) hasCallsInTransit() bool {
	return s.switches[0].Source.inTransit.Load() != 0 || s.switches[1] != nil && s.switches[1].Source.inTransit.Load() != 0
}

// enter reports whether calls of an interface can take s. Then the route doesn't change until leave.
func (s *shortcut) enter(interfaceID uint64) bool {
	for i, x := range s.switches {
		if x == nil {
			break
		}
		if x.entering.RLock(); x.isClosed.Load() || !x.Takes(interfaceID) {
			s.leave(i + 1)
			return false
		}
	}
	return true
}

// leave unlocks the first n switches.
func (s *shortcut) leave(n int) {
	for _, x := range s.switches[:n] {
		if x != nil {
			x.entering.RUnlock()
		}
	}
}

// errNoShortcut says that a call has not been sent, and has to go through the loop.
var errNoShortcut = errors.New("no shortcut")

// send is Call.sendLocal for a reference to a relay. A message doesn't wait for room here, because the route may change
// meanwhile. So only those qualify that are intact after a refusal.
func (s *shortcut) send(ctx context.Context, c *Call) error {
	if r := c.to; r.inTransit.Load() != 0 || r.isReleased() || s.binding.e != c.e || c.hasFunction() ||
		!c.maySkipLoop() || c.mode == posted && !c.isSmall(len(fewRefs{})) {
		return errNoShortcut
	}
	if s.hasCallsInTransit() {
		if c.mode != posted {
			return errNoShortcut
		}
		// A message waits for those calls to arrive. If it followed them, the next sender would find it in transit, and so on.
		c.e.Loop.RunAfter(func() {})
	}
	if !s.enter(c.method.InterfaceID) {
		return errNoShortcut
	}
	defer s.leave(len(s.switches))
	c.local.Relays, c.local.Route = 1, s.route
	var own fewRefs // sendLocal replaces them with copies, which it releases after a refusal.
	copy(own[:], c.params.Refs)
	err := c.sendLocal(ctx, s.binding)
	if err == errNoShortcut {
		copy(c.params.Refs, own[:])
		c.local.Relays, c.local.Route = 0, 0
	}
	return err
}
