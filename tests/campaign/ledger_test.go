package campaign

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

// A message is one call, one-way message or stream item.
type message struct {
	sequence string
	number   uint32
}

// unordered begins the sequences for which Vatwork promises no order.
const unordered = "unordered "

// A ledger records what senders were told and what receivers did. It stands outside of the cluster, and survives crashes.
type ledger struct {
	t *testing.T

	mu        sync.Mutex
	ran       map[message]string           // by which run of a node
	latest    map[[2]string]uint32         // number, by sequence and place: see run
	accepted  map[string][]message         // one-way messages, by sender
	appended  map[string]map[uint32]string // acknowledged lines, by key and position
	promised  map[string][]string          // acknowledged lines whose position is unknown, by key
	events    map[string][]string          // lines from the feed, by key
	open      map[string]time.Time         // operations that have not returned
	actors    map[*receiver]bool           // children that have not shut down
	successes map[string]int               // by operation
	uploads   sync.Map                     // has each *upload, by sequence
	firstRuns sync.Map                     // has the lines whose method has run
	serial    int
	errors    int

	isGraceful bool // there are no faults except for graceful restarts
}

func newLedger(t *testing.T, isGraceful bool) *ledger {
	return &ledger{
		t: t, isGraceful: isGraceful, ran: map[message]string{}, latest: map[[2]string]uint32{}, accepted: map[string][]message{},
		appended: map[string]map[uint32]string{}, promised: map[string][]string{}, events: map[string][]string{},
		open: map[string]time.Time{}, actors: map[*receiver]bool{}, successes: map[string]int{},
	}
}

func (l *ledger) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// violate reports that an invariant is broken. The caller holds mu.
func (l *ledger) violate(invariant, format string, args ...any) {
	if l.errors++; l.errors <= 10 {
		l.t.Errorf("%s: %s: %s", time.Now().UTC().Format("04:05.000"), invariant, fmt.Sprintf(format, args...))
	}
}

func (l *ledger) fail(invariant, format string, args ...any) {
	l.locked(func() { l.violate(invariant, format, args...) })
}

// unique returns a new name with the given prefix.
func (l *ledger) unique(prefix string) (name string) {
	l.locked(func() {
		l.serial++
		name = fmt.Sprint(prefix, " ", l.serial)
	})
	return name
}

// run records that a message runs on a node. After a failover, the former host may still get messages that have already
// failed as disconnected, so with faults, order is checked for each run of a node.
func (l *ledger) run(node string, m message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if first, ok := l.ran[m]; ok {
		l.violate("at most once", "%v ran on %s, and again on %s", m, first, node)
	}
	l.ran[m] = node
	place := [2]string{m.sequence, node}
	if l.isGraceful {
		place[1] = ""
	}
	if last := l.latest[place]; m.number < last && !strings.HasPrefix(m.sequence, unordered) {
		l.violate("order", "%v ran on %s after number %d", m, node, last)
	}
	l.latest[place] = m.number
}

// accept records that the send of a one-way message has returned nil.
func (l *ledger) accept(sender string, m message) {
	l.locked(func() { l.accepted[sender] = append(l.accepted[sender], m) })
}

// acknowledge records that the sender was told that the given messages of a sequence have run.
func (l *ledger) acknowledge(sequence string, first, last uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for number := first; number <= last; number++ {
		if _, ok := l.ran[message{sequence, number}]; !ok {
			l.violate("acknowledged", "%v never ran", message{sequence, number})
		}
	}
}

func (l *ledger) acknowledgeLine(key, line string, position uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.appended[key] == nil {
		l.appended[key] = map[uint32]string{}
	}
	if other, ok := l.appended[key][position]; ok {
		l.violate("acknowledged", "%q and %q both have position %d in %s", other, line, position, key)
	}
	l.appended[key][position] = line
}

// checkJournal compares the final lines of a journal with what callers and the feed were told.
func (l *ledger) checkJournal(key string, lines []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	counts := map[string]int{}
	for _, line := range lines {
		if counts[line]++; counts[line] == 2 {
			l.violate("at most once", "%s has %q twice", key, line)
		}
	}
	for position, line := range l.appended[key] {
		if int(position) > len(lines) || lines[position-1] != line {
			l.violate("acknowledged", "%s has lost %q at position %d", key, line, position)
		}
	}
	for _, line := range l.promised[key] {
		if counts[line] == 0 {
			l.violate("acknowledged", "%s never ran %q", key, line)
		}
	}
	if events := l.events[key]; strings.Join(events, "\n") != strings.Join(lines, "\n") {
		l.violate("feed", "%s has %d lines, which differ from its %d events", key, len(lines), len(events))
	}
}

// checkOneWay checks that each one-way message that a sender's vat has accepted ran or became a dead letter. Dead letters don't
// say which message they were, so this compares counts.
func (l *ledger) checkOneWay(sender string, deadLetters uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var missing []message
	for _, m := range l.accepted[sender] {
		if _, ok := l.ran[m]; !ok {
			missing = append(missing, m)
			if l.isGraceful && (strings.HasPrefix(m.sequence, "find") || strings.HasPrefix(m.sequence, unordered+"balanced")) {
				l.violate("graceful stop", "the one-way message %v never ran", m)
			}
		}
	}
	if uint64(len(missing)) > deadLetters {
		l.violate("dead letters", "%d one-way messages of %s never ran, but it has %d dead letters: %v", len(missing), sender, deadLetters, missing)
	}
}
