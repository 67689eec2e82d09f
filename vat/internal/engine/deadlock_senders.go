package engine

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/core/mailbox"
	"github.com/vatwork/vatwork/vat/internal/deadlock"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// This file finds cycles of senders that wait for room in each other's mailboxes. Here a roomWait implements deadlock.Wait
// and deadlock.Room.

// A cycleSearch looks for a cycle through one roomWait, for as long as that lasts.
type cycleSearch struct {
	wait        *roomWait
	seeker      *deadlock.Seeker
	sender      string           // the name of the waiting method or constructor
	constructor *constructorWait // nil for a method
	holdsUp     bool             // see roomWait.findSender
	probedAt    time.Duration    // how long the receiver had been idle at the latest probe
}

// beginSearch begins a search for w, whose sender is the constructor c, or else the method m. It returns nil if both are nil.
func (d *detector) beginSearch(w *roomWait, m *Incoming, c *host.Construction, holdsUp bool) *cycleSearch {
	if m == nil && c == nil {
		return nil
	}
	s := &cycleSearch{wait: w, seeker: deadlock.NewSeeker(), holdsUp: holdsUp}
	if c == nil {
		s.sender = (*probedMethod)(m).Name()
	} else {
		s.sender = actorOf(w.ctx).shortName() + "'s constructor"
		s.constructor = &constructorWait{c, w, s.sender}
		d.constructors.Store(s.constructor, nil)
	}
	if holdsUp {
		w.search.Store(s)
	}
	return s
}

// end ends s, which may be nil.
func (s *cycleSearch) end() {
	if s != nil && s.constructor != nil {
		s.wait.e.detector.constructors.Delete(s.constructor)
	}
}

// due returns a channel that gets a value when look should be called early. s may be nil.
func (s *cycleSearch) due() <-chan struct{} {
	if s == nil {
		return nil
	}
	return s.seeker.Wake()
}

// look sends a probe if one is due. idle is how long the receiver has made no progress. s may be nil.
func (s *cycleSearch) look(idle time.Duration) error {
	if s == nil {
		return nil
	}
	s.probedAt = min(s.probedAt, idle)
	isNews := s.seeker.TakeNews() || idle > 0 && s.probedAt == 0
	isDue := idle > 0 && (s.holdsUp || idle >= 2*s.probedAt) // Others are rarely in a cycle, and there may be thousands.
	if !isNews && !isDue {
		return nil
	}
	s.probedAt = idle
	return s.wait.cycleError(s.seeker.MakeRoom(s.wait, s.sender, isNews))
}

// cycleError returns the error for a cycle whose mailboxes have all reached their limit in bytes, or nil if cycle is empty.
func (w *roomWait) cycleError(cycle string) error {
	if cycle == "" {
		return nil
	}
	_, setting := w.doubled()
	e := fault.ExceptionOf(fmt.Errorf("the mailboxes in a cycle of senders are full, and can't grow beyond %s: raise it, or send less at a time: %w",
		setting, errcode.Private(errors.New(cycle))))
	e.Type = rpc.Overloaded
	return e
}

// doubled returns the count of messages that the credit of w can grant, and the setting that limits it.
func (w *roomWait) doubled() (count int, setting string) {
	switch {
	case w.trunk != nil:
		return 0, w.trunk.Setting()
	case w.local != nil:
		return w.local.box.Doubled(), "Admission.Bytes"
	}
	w.e.Loop.Run(func() { count, setting = w.lane.Doubled() })
	return count, setting
}

// Key implements deadlock.Room.
func (w *roomWait) Key() any {
	type key struct {
		place  any
		sender mailbox.Sender
	}
	if w.window != nil {
		return key{w.window, w.sender}
	}
	if w.trunk != nil {
		return key{w.trunk, w.sender}
	}
	return key{w.credit(), w.sender}
}

// Size implements deadlock.Room.
func (w *roomWait) Size() (count int, canGrow bool) {
	if w.window != nil {
		count, _ = w.window.Progress()
		return count, true
	}
	if w.trunk != nil {
		count, _ = w.trunk.Progress()
		return count, false
	}
	used, _ := w.credit().Usage()
	most, _ := w.doubled()
	return used.Count, most > used.Count && w.sender != nil
}

// Grow implements deadlock.Room.
func (w *roomWait) Grow() {
	if w.window != nil {
		w.window.Double()
		return
	}
	count, _ := w.doubled()
	w.credit().Grant(w.sender, count)
}

// Seeker implements deadlock.Room.
func (w *roomWait) Seeker() *deadlock.Seeker {
	if s := w.search.Load(); s != nil {
		return s.seeker
	}
	return nil
}

func (w *roomWait) trace() (t trace) {
	switch {
	case w.local != nil:
		return trace{what: "room in the mailbox", place: place{full: w.local}}
	case w.lane.IsShared():
		t = (*promised)(w.to).trace()
	case w.lane.Newest() != nil:
		t = w.lane.Newest().(*parcel).trace()
	}
	return trace{what: "room for " + cmp.Or(t.what, "earlier messages"), place: t.place}
}

func (w *roomWait) Detector() *deadlock.Detector { return &w.e.detector.Detector }
func (w *roomWait) Room() deadlock.Room          { return w }
func (w *roomWait) MarkCycle()                   {}

func (w *roomWait) Locate() (deadlock.Place, []deadlock.Edge) {
	return w.trace().forProbe(), []deadlock.Edge{{IsBlocking: true}}
}

// Skipped implements deadlock.Method.
func (p *probedMethod) Skipped() (all []deadlock.Wait) {
	m := (*Incoming)(p)
	if e := m.binding.e; e.lanes.HasGroups() {
		e.Loop.Run(func() {
			for _, x := range e.lanes.AtFullMembers(func(owner any) bool { return owner.(*parcel).sender == m }) {
				x.(*parcel).Inflate() // A thin one would be reused.
				all = append(all, skipped{e, x.(*parcel)})
			}
		})
	}
	return all
}

// skipped implements deadlock.Wait for a method's latest message to a full member of a group.
type skipped struct {
	e       *Engine
	message *parcel
}

func (s skipped) Detector() *deadlock.Detector { return &s.e.detector.Detector }
func (s skipped) Room() deadlock.Room          { return nil }
func (s skipped) MarkCycle()                   {}

func (s skipped) Locate() (deadlock.Place, []deadlock.Edge) {
	if s.message.charge.IsOver() {
		return deadlock.Place{}, nil
	}
	return s.message.trace().forProbe(), []deadlock.Edge{{IsBlocking: false}}
}

const maxBlockers = 16 // concurrent methods of an object that a sender's search for a cycle follows; beyond: later ones are ignored

// probedObject implements deadlock.Object.
type probedObject binding

func (o *probedObject) Blockers() (all []deadlock.Method, areAllWaiting bool) {
	b := (*binding)(o)
	if h := b.host(); h != nil {
		for c := range b.e.detector.constructors.Range {
			if c := c.(*constructorWait); c.construction.Blocks(h) {
				return append(all, c), true
			}
		}
	}
	if m := b.holder(); m != nil && !m.isQueued() {
		return append(all, (*probedMethod)(m)), true
	}
	areAllWaiting = true
	for _, work := range b.box.Running() {
		m := callOf(work)
		if m == nil || m.isQueued() {
			continue
		}
		switch j := m.job.Load(); {
		case !isStreaming(m.call) && (j == nil || !j.hasSlot()): // It holds up nothing.
		case !m.isWaiting():
			areAllWaiting = false
		case len(all) < maxBlockers:
			all = append(all, (*probedMethod)(m))
		}
	}
	return all, areAllWaiting
}
