package engine

import (
	"context"
	"fmt"
)

// A gift is a reference that is released when its method has ended. A method's gifts form a linked list, newest first.
type gift struct {
	ref  *Ref
	next *gift
}

// Give implements vat.Give.
func Give(ctx context.Context, r *Ref) {
	m := IncomingOf(ctx)
	if r.entrust(); m == nil || r == nil {
		return
	}
	if d := m.direct(); d != nil && d.isAsk { // The caller gets r itself, not a copy.
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.hasEnded { // Otherwise a goroutine has kept the context, and the list would only keep r from the garbage collector.
		m.gifts = &gift{ref: r, next: m.gifts}
	}
}

// releaseGifts must be called after End, once the results hold their objects, and not in a turn. Give no longer writes the
// list then, so it needs no lock.
func (m *Incoming) releaseGifts() {
	for ; m.gifts != nil; m.gifts = m.gifts.next {
		m.gifts.ref.Release()
	}
}

var errReleasedResult = fmt.Errorf("%w before a method returned it: use vat.Give in place of Release, "+
	"or neither if the object keeps the reference", errReleased)

// explainReleased replaces each released reference in the results t with a broken one that names the remedy. It runs in a turn,
// after bind.
func (t *Table) explainReleased() {
	for i, r := range t.Refs {
		if r.isLost() {
			t.Refs[i] = Broken(errReleasedResult)
		}
	}
}

// interruption returns the error of m's context if that ended before the method returned, and otherwise nil.
func (m *Incoming) interruption() error {
	err := m.Err()
	if err != nil && context.Cause(m) == ErrReturned {
		return nil
	}
	return err
}
