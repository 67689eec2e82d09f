package web

import (
	"cmp"
	"slices"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/errcode"
)

// Each page's own limits allow tens of megabytes of unawaited results (see evict.go), so idle tabs would fill Limits.TotalBytes.

// markUnawaitedLocked records whether x has an ID that the page has neither pulled nor pinned. It must be called again when
// x's memory changes.
func (s *session) markUnawaitedLocked(x *export, isUnawaited bool) {
	if x.result == nil {
		return
	}
	bytes := 0
	if isUnawaited && x.state != pending {
		bytes = x.memory + objectMemory(x.value)
	}
	if change := int64(bytes - x.evictable); change != 0 {
		now := s.account.unawaited.Add(change)
		if charge := chargeFor(now) - chargeFor(now-change); charge != 0 {
			s.account.total.unawaited.Add(charge)
		}
	}
	x.isUnawaited, x.evictable = isUnawaited, bytes
}

// pinArguments are those of the call with which client/step.js marks a live reference. Its method has no name, so an older
// server just rejects it.
const pinArguments = `["live"]`

// pin keeps x from being evicted for Limits.TotalBytes. The call always fails, with x's error if x has one. That way the page learns of a
// refusal without pulling x, after which capnweb couldn't pass x as an argument.
//
// The answer waits for x, but doesn't hold it, so that disposing of x still cancels its call. No limit counts waiting pins, so only
// a result's first pin waits, and none waits for another pin.
func (s *session) pin(x, to *export) {
	answer := func() {
		s.mu.Lock()
		err := cmp.Or(x.err, errNoFunction)
		s.mu.Unlock()
		s.finish(to, value{}, err)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.endIfIdleLocked()
	}
	s.mu.Lock()
	mayWait := x.isUnawaited && !x.isPin
	to.isPin = true
	s.markUnawaitedLocked(x, false)
	s.mu.Unlock()
	if mayWait {
		s.await(x.result, answer)
	} else {
		answer()
	}
}

// evict cuts unawaited results down to about an eighth of the limit, if they take more than a quarter. Only the pages with the most lose
// any. locked is the session whose mu the caller holds, or nil.
func (t *total) evict(locked *session) {
	if t.unawaited.Load() <= t.limit/4 {
		return
	}
	t.evicting.Lock()
	defer t.evicting.Unlock()
	if t.unawaited.Load() <= t.limit/4 {
		return
	}
	t.mu.Lock()
	accounts := slices.Clone(t.accounts)
	t.mu.Unlock()

	share := t.limit / 8 // the most that one page keeps
	for ; share > 0; share /= 2 {
		var kept int64
		for _, a := range accounts {
			kept += min(chargeFor(a.unawaited.Load()), share)
		}
		if kept <= t.limit/8 {
			break
		}
	}
	keep := share + exemptBytes/2 // leaves exempt bytes for the page's next calls
	for _, upTo := range []worth{plainValue, chainStep, storedObject} {
		var left int64
		for _, a := range accounts {
			switch s := a.session; {
			case chargeFor(a.unawaited.Load()) <= share:
			case s == locked:
				s.trimLocked(keep, upTo)
			case s.mu.TryLock():
				s.trimLocked(keep, upTo)
				s.mu.Unlock()
			default: // Waiting could deadlock. A busy session is trimmed the next time.
				continue
			}
			left += chargeFor(a.unawaited.Load())
		}
		if left <= t.limit*3/16 {
			return
		}
	}
}

// A worth orders unawaited results by how likely they are to be used again. Our client pins its live references, so they aren't at
// stake. But pages that keep a promise in a variable don't.
type worth int

const (
	plainValue   worth = iota // has no objects
	chainStep                 // only the next expression has used it, as in open().read()
	storedObject              // any other result with objects
	latestResult              // one of the last few, whose calls or pulls may be on their way
	firstObject               // one of the first few, which is where live references are after a reconnect
)

// worthOf returns the worth of the result x with this id, whatever its place among the others.
func worthOf(id int, x *export) worth {
	switch {
	case len(x.value.Refs()) == 0:
		return plainValue
	case x.isUsed && x.lastUse == id:
		return chainStep
	}
	return storedObject
}

// trimLocked keeps the worthiest unawaited results that fit into keep bytes. Of the rest, it evicts those up to a worthOf.
func (s *session) trimLocked(keep int64, upTo worth) {
	const few = 8
	type candidate struct {
		id, lastUse int
		worth       worth
	}
	var all []candidate
	ids, objects := s.unawaitedLocked(), 0
	slices.Sort(ids)
	for _, id := range ids {
		x := s.exports[id]
		c := candidate{id, x.lastUse, worthOf(id, x)}
		switch {
		case !x.isUnawaited:
			continue
		case c.worth > plainValue && objects < few:
			c.worth = firstObject
			objects++
		case id > s.lastPush-few:
			c.worth = latestResult
		}
		all = append(all, c)
	}
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Or(int(b.worth-a.worth), b.lastUse-a.lastUse, b.id-a.id) })
	reason := &exc.Exception{Type: exc.Overloaded, Cause: errcode.Errorf("%v: %v", s.account.total.err, errEvicted)}
	for _, c := range all {
		if x := s.exports[c.id]; int64(x.evictable) <= keep {
			keep -= int64(x.evictable)
		} else if worthOf(c.id, x) <= upTo {
			s.evictResultLocked(c.id, reason)
		}
	}
}
