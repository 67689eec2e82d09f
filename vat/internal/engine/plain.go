package engine

import "sync"

// plainObjects lists the plain objects that local code has called, until they are released. A graceful stop drains their
// mailboxes, and nothing else knows them: they have no supervisor, and no session waits for them.
type plainObjects struct {
	mu       sync.Mutex
	all      map[*binding]struct{}
	isClosed bool
}

// list is called before b gets an entry from local code. The caller must hold the object.
func (b *binding) list() {
	if b.isListed.Load() {
		return
	}
	r := &b.e.plain
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isClosed {
		return
	}
	if r.all == nil {
		r.all = map[*binding]struct{}{}
	}
	r.all[b] = struct{}{}
	b.isListed.Store(true)
}

func (b *binding) unlist() {
	if r := &b.e.plain; b.isListed.Load() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.all, b)
	}
}

// Close closes the driver and clears the list of plain objects. A listed object may hold a Ref, which has a finalizer
// and points back to e. Go never frees such a cycle, so the vat would leak.
func (e *Engine) Close(last func()) {
	e.Driver.Close(last)
	e.plain.mu.Lock()
	defer e.plain.mu.Unlock()
	e.plain.all, e.plain.isClosed = nil, true
}
