package web

import (
	"container/heap"
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/vat"
)

const (
	exemptBytes = 64 << 10 // bytes that each connection may always hold; beyond: they count for Limits.TotalBytes
	largeBytes  = 1 << 20  // a connection with less isn't closed to make room for another one's call
	smallFactor = 4        // a connection is small if another one holds this many times as much
	chargeUnit  = 4 << 10  // accounts are charged in these steps, so that most changes need no shared lock
)

// A total enforces Limits.TotalBytes for the connections of a Handler. As memory use grows, it takes these steps:
//
//  1. At the limit, it evicts unawaited results, and refuses reservations, except those of small connections.
//  2. An eighth above it, it expels the largest connections to make room for small ones.
//  3. A quarter above it, it expels the largest connections in any case. Only memory that can't be refused gets that far, such as
//     error messages that a page doesn't read.
//
// An expelled connection's memory counts until it is really free, but nobody else is expelled for it.
//
// The lock order is session.mu, outbox.mu, evicting, account.mu, mu. Eviction only tries to lock a session.
type total struct {
	limit     int64
	isDefault bool  // a connection that is alone has only its own limits
	err       error // names the limit

	used      atomic.Int64 // the sum of all charges; written under mu
	unawaited atomic.Int64 // the part of used that eviction can free
	evicting  sync.Mutex

	mu           sync.Mutex
	accounts     accountHeap // those that have a charge and aren't expelled
	leaving      int64       // the part of used that expelled connections hold
	lastExpelled int64       // the charge of the last of them
}

func newTotal(l Limits) *total {
	t := &total{limit: l.totalBytes(), isDefault: l.TotalBytes == 0}
	cause := fmt.Errorf("Limits.TotalBytes allows %d for all connections together", t.limit)
	t.err = &exc.Exception{Type: exc.Overloaded, Cause: vat.WithDetail(cause, errcode.PagesFullID, nil)}
	return t
}

// isTotalRefusal reports whether err stems from a total's err, even if it has passed through another node.
func isTotalRefusal(err error) bool {
	_, ok := vat.DetailOf(err, errcode.PagesFullID)
	return ok
}

// An account is one connection's part of a total. It counts the memory of the session's budget, and also what the connection's other
// limits bound: buffers, running calls and table entries.
type account struct {
	total    *total
	session  *session
	expelled context.Context // is done when the connection must close and free its memory at once
	expel    context.CancelFunc

	unawaited atomic.Int64 // bytes of results that can be evicted; written under session.mu

	mu       sync.Mutex
	held     int64
	isClosed bool
	charge   int64 // chargeFor(held); written under both mu and total.mu
	index    int   // in total.accounts; guarded by total.mu
}

// chargeFor returns how many of a connection's bytes count for the limit.
func chargeFor(held int64) int64 { return max(held-exemptBytes, 0) / chargeUnit * chargeUnit }

func (a *account) isExpelled() bool { return a.expelled.Err() != nil }

// isCharged reports whether the connection holds more than its exempt bytes.
func (a *account) isCharged() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.charge > 0
}

// reserve counts memory that is about to be allocated, or returns total.err.
func (a *account) reserve(bytes int) error {
	a.makeRoom(bytes, a.total.limit, nil)
	return a.change(bytes, true)
}

// reserveLocked is reserve for callers that hold session.mu.
func (a *account) reserveLocked(bytes int) error {
	a.makeRoom(bytes, a.total.limit, a.session)
	return a.change(bytes, true)
}

// add counts memory that can't be refused.
func (a *account) add(bytes int) { _ = a.change(bytes, false) }

// free undoes reserve or add.
func (a *account) free(bytes int) { a.add(-bytes) }

// hasRoomForBurst reports whether a call to the page needs no pacing. Bursts leave a quarter of the limit for the pages' own calls,
// which would otherwise fail until the burst is over.
func (a *account) hasRoomForBurst(bytes int) bool {
	return a.makeRoom(bytes, a.total.limit-a.total.limit/4, nil)
}

// makeRoom reports whether more bytes are exempt or within limit. It evicts results if that helps. locked is the session whose
// mu the caller holds, or nil.
func (a *account) makeRoom(bytes int, limit int64, locked *session) bool {
	fits := func() bool {
		if a.total.used.Load()+int64(bytes)+chargeUnit <= limit {
			return true
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		return chargeFor(a.held+int64(bytes)) == 0 || a.total.isAlone(a)
	}
	if fits() {
		return true
	}
	a.total.evict(locked)
	return fits()
}

func (a *account) change(bytes int, canRefuse bool) error {
	if bytes == 0 && !canRefuse {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.isClosed {
		if canRefuse {
			return errLost
		}
		return nil
	}
	t, charge := a.total, chargeFor(a.held+int64(bytes))
	canRefuse = canRefuse && charge > 0
	if charge != a.charge || canRefuse && t.used.Load() > t.limit {
		t.mu.Lock()
		defer t.mu.Unlock()
		if canRefuse && !t.admitLocked(a, charge) {
			return t.err
		}
		t.chargeLocked(a, charge)
	}
	a.held += int64(bytes)
	return nil
}

// close frees everything, including what a protocol error has left reserved.
func (a *account) close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.held, a.isClosed = 0, true
	a.total.mu.Lock()
	defer a.total.mu.Unlock()
	a.total.chargeLocked(a, 0)
}

// isAlone reports whether the limit doesn't apply to a, because no other account is charged. The caller holds a.mu or t.mu.
func (t *total) isAlone(a *account) bool { return t.isDefault && t.used.Load() == a.charge }

// admitLocked reports whether a's charge may grow. It expels much larger connections if that is needed.
func (t *total) admitLocked(a *account, charge int64) bool {
	used := t.used.Load() + charge - a.charge
	switch {
	case a.isExpelled():
		return false
	case used <= t.limit || t.isAlone(a):
		return true
	}
	hasLarger := func(least int64) bool { return len(t.accounts) > 0 && t.accounts[0].charge >= least }
	if !hasLarger(smallFactor*charge) && min(t.leaving, t.lastExpelled) < smallFactor*charge {
		return false
	}
	for used-t.leaving > t.limit+t.limit/8 {
		if !hasLarger(max(smallFactor*charge, largeBytes)) {
			return false
		}
		t.expelLargestLocked()
	}
	return used <= t.limit+t.limit*3/8 // Expelled connections take a moment to close.
}

// chargeLocked sets a's charge.
func (t *total) chargeLocked(a *account, charge int64) {
	before := a.charge
	a.charge = charge
	used := t.used.Add(charge - before)
	switch {
	case charge == before:
	case a.isExpelled():
		t.leaving += charge - before
	case before == 0:
		heap.Push(&t.accounts, a)
	case charge == 0:
		heap.Remove(&t.accounts, a.index)
	default:
		heap.Fix(&t.accounts, a.index)
	}
	for len(t.accounts) > 0 && used-t.leaving > t.limit+t.limit/4 && !t.isAlone(t.accounts[0]) {
		t.expelLargestLocked()
	}
}

func (t *total) expelLargestLocked() {
	a := heap.Pop(&t.accounts).(*account)
	t.leaving += a.charge
	t.lastExpelled = a.charge
	a.expel()
}

// An accountHeap implements heap.Interface, with the largest charge first.
type accountHeap []*account

func (h accountHeap) Len() int           { return len(h) }
func (h accountHeap) Less(i, j int) bool { return h[i].charge > h[j].charge }

func (h accountHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}

func (h *accountHeap) Push(x any) {
	a := x.(*account)
	a.index = len(*h)
	*h = append(*h, a)
}

func (h *accountHeap) Pop() any {
	last := len(*h) - 1
	a := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return a
}
