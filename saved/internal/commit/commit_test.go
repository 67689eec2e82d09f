package commit

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/saved/database"
)

// A statement is a call of Set that waits for its outcome.
type statement struct {
	keys    string
	outcome chan error
}

func newSlotQueue(q *Queue, statements chan<- statement) *SlotQueue {
	return &SlotQueue{Queue: q, Set: func(_ context.Context, entries ...database.Entry) error {
		s := statement{outcome: make(chan error)}
		for _, e := range entries {
			s.keys += e.Key
		}
		statements <- s
		return <-s.outcome
	}}
}

func add(l *SlotQueue, key string, bytes int, after ...*Write) *Write {
	w := &Write{Entries: []database.Entry{{Key: key, Value: make([]byte, bytes)}}, After: after}
	l.Add(w)
	return w
}

// TestDropped lets a write fail. Those that depend on it are dropped, and even they end only after all earlier ones: whoever has waited for the
// last write reads the disk next.
func TestDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		statements := make(chan statement)
		l := newSlotQueue(new(Queue), statements)
		a := add(l, "a", 0)
		first := <-statements
		b := add(l, "b", 0)
		c := add(l, "c", 0, a, b)
		d := add(l, "d", 0, c)
		broken := errors.New("broken")
		first.outcome <- broken
		second := <-statements
		if second.keys != "b" || !d.IsPending() {
			t.Errorf("the second statement has %q, and the last write is pending: %v", second.keys, d.IsPending())
		}
		second.outcome <- nil
		if got := []error{a.Wait(), b.Wait(), c.Wait(), d.Wait()}; !slices.Equal(got, []error{broken, nil, broken, broken}) {
			t.Errorf("the writes end with %v", got)
		}
	})
}

// TestLargeAndSlow sends a large write alone, and lets another slot go on while a statement hangs.
func TestLargeAndSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		statements, q := make(chan statement), new(Queue)
		slow, other := newSlotQueue(q, statements), newSlotQueue(q, statements)
		add(slow, "a", 0)
		hanging := <-statements
		add(slow, "b", 0)
		add(slow, "c", 0)
		add(slow, "D", 2*groupBytes)
		add(slow, "e", 0)
		add(other, "x", 0)
		var got []string
		for range 4 {
			s := <-statements
			got = append(got, s.keys)
			if s.outcome <- nil; s.keys == "x" {
				time.Sleep(time.Second)
				hanging.outcome <- nil
			}
		}
		if text := strings.Join(got, " "); text != "x bc D e" {
			t.Errorf("the statements have %s", text)
		}
	})
}

// TestEachKeyOnce changes the same entries several times. A database gets only the last change of each, because it may apply them in any order.
func TestEachKeyOnce(t *testing.T) {
	var got []string
	l := &SlotQueue{Queue: new(Queue), Set: func(_ context.Context, entries ...database.Entry) error {
		for _, e := range entries {
			got = append(got, e.Key+"="+string(e.Value))
		}
		return nil
	}}
	w := &Write{Entries: []database.Entry{{Key: "a", Value: []byte("1")}, {Key: "b", Value: []byte("2")}, {Key: "a"}, {Key: "b", Value: []byte("3")}}}
	l.Add(w)
	if err := w.Wait(); err != nil || !slices.Equal(got, []string{"a=", "b=3"}) {
		t.Errorf("the database got %q: %v", got, err)
	}
}
