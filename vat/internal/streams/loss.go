package streams

import "sync"

// A Loss is the failure of an item whose error the program may never ask for. It is reported at most once: when its stream is closed, or
// with all others when the vat closes.
type Loss struct {
	Of     *Losses
	Report func()
}

// Losses has a vat's pending losses. It doesn't keep their streams in memory.
type Losses struct {
	mu      sync.Mutex // locked after Stream.mu
	pending map[*Loss]struct{}
}

func (l *Loss) add() {
	all := l.Of
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.pending == nil {
		all.pending = map[*Loss]struct{}{}
	}
	all.pending[l] = struct{}{}
}

// remove reports whether l, which may be nil, was still pending.
func (l *Loss) remove() bool {
	if l == nil {
		return false
	}
	all := l.Of
	all.mu.Lock()
	defer all.mu.Unlock()
	_, isPending := all.pending[l]
	delete(all.pending, l)
	return isPending
}

// ReportAll reports the pending losses.
func (all *Losses) ReportAll() {
	all.mu.Lock()
	pending := all.pending
	all.pending = nil
	all.mu.Unlock()
	for l := range pending {
		l.Report()
	}
}
