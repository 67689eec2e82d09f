package engine

import "github.com/vatwork/vatwork/vat/internal/turns"

// This file keeps the calls that skip the loop from overtaking those that go through it.
//
// A call that goes through the loop is on a detour until it is in its object's mailbox. Its reference counts it, and so do the
// relays on its way: several references can lead to one durable object, and a shortcut checks the count of each relay that it passes.

// A detour lists the relays that count a call. Either may be nil.
type detour struct {
	first *Source // that has created the reference
	last  *Source // before the object, as far as earlier calls have shown; for a durable object, the relay at its host
}

// beginDetour counts a call that is about to go through the loop. The result is the argument of endDetour. Relays don't count a
// blocking call, because its goroutine makes no other meanwhile, and unrelated callers would lose their shortcuts.
func (r *Ref) beginDetour(m mode) (d detour) {
	r.detours.Add(1)
	if m == blocking {
		return d
	}
	if r.source != nil {
		d = detour{first: r.source, last: r.source.last.Load()}
	} else if s := r.shortcut.Load(); s != nil {
		d.last = s.lastRelay()
	}
	for _, s := range [...]*Source{d.first, d.last} {
		if s != nil {
			s.detours.Add(1)
		}
	}
	return d
}

// endDetour is called in the turn that has put such a call on the reference.
func (r *Ref) endDetour(d detour) {
	b := settledOn(r.to)
	if b != nil {
		r.local.Store(b)
	} else {
		b = r.findShortcut()
	}
	end := turns.Task.Do
	if b != nil {
		end = b.e.After // The call reaches the mailbox after the turn, and before the tasks.
	}
	end((*detourEnded)(r))
	for _, s := range [...]*Source{d.first, d.last} {
		if s != nil {
			end((*relayDetourEnded)(s))
		}
	}
}

// findRoute looks for a route that skips the loop, in a turn. Calls may take it once those of this turn are in the mailbox.
func (r *Ref) findRoute() {
	r.detours.Add(1)
	r.endDetour(detour{})
}

type (
	detourEnded      Ref
	relayDetourEnded Source
)

func (r *detourEnded) Do()      { r.detours.Add(-1) }
func (s *relayDetourEnded) Do() { s.detours.Add(-1) }
