package conformance

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// A record is the history of one item.
type record struct {
	item       uint32
	sent       time.Time
	returned   time.Time
	isReturned bool  // the call returned, or the message or stream item was accepted
	err        error // of the sender
	begins     []begin
	isFinished bool // a method ran to its end
	isReplied  bool
}

// A begin is the start of a method for an item.
type begin struct {
	node  string
	at    time.Time
	index int // among all begins
}

func (r record) succeeded() bool { return r.isReturned && r.err == nil }

func (r record) String() string {
	return fmt.Sprintf("item %d (returned: %v, error: %v, begun: %d, finished: %v)", r.item, r.isReturned, r.err, len(r.begins), r.isFinished)
}

// A ledger records what senders and receivers have seen. It is outside all nodes, so it survives their crashes.
type ledger struct {
	mu         sync.Mutex
	records    map[uint32]*record
	begins     int
	violations []string
	counts     map[string]int // of violations, by format
}

func (l *ledger) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *ledger) update(item uint32, f func(*record)) {
	l.locked(func() {
		if l.records[item] == nil {
			l.records[item] = &record{item: item}
		}
		f(l.records[item])
	})
}

func (l *ledger) returned(item uint32, err error) {
	l.update(item, func(r *record) { r.isReturned, r.returned, r.err = true, time.Now(), err })
}

func (l *ledger) begin(item uint32, node string) {
	l.update(item, func(r *record) {
		l.begins++
		r.begins = append(r.begins, begin{node, time.Now(), l.begins})
	})
}

// items returns the records of the items from first up to, but not including, end.
func (l *ledger) items(first, end uint32) (all []record) {
	l.locked(func() {
		for item, r := range l.records {
			if item >= first && item < end {
				all = append(all, *r)
			}
		}
	})
	slices.SortFunc(all, func(a, b record) int { return int(a.item) - int(b.item) })
	return all
}

// violated records that the cell has broken its guarantee. It keeps the first message of each format.
func (l *ledger) violated(format string, args ...any) {
	l.locked(func() {
		if l.counts[format]++; l.counts[format] == 1 {
			l.violations = append(l.violations, fmt.Sprintf(format, args...))
		}
	})
}

// verdict returns the violations so far, or "".
func (l *ledger) verdict() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.violations, "\n")
}

func count(all []record, f func(record) bool) (n int) {
	for _, r := range all {
		if f(r) {
			n++
		}
	}
	return n
}
