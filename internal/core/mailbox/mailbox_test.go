package mailbox

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

type closeCounter int

func (n *closeCounter) Closed() { *n++ }

func newBox(count int, owner Owner) *Mailbox {
	m := new(Mailbox)
	m.Init(Amount{count, 100}, owner)
	return m
}

func put(t *testing.T, m *Mailbox, k Kind) *Entry {
	t.Helper()
	x := &Entry{Kind: k}
	if _, err := m.Put(x); err != nil {
		t.Fatal(err)
	}
	return x
}

func awaiter(ctx context.Context, m *Mailbox, mayStall bool) Awaiter {
	seen := m.Credit().Progress() + m.Counts().Begun
	p := Patience{MayStall: mayStall, HasAdvanced: func(time.Duration) bool {
		before := seen
		seen = m.Credit().Progress() + m.Counts().Begun
		return seen != before
	}}
	return func(ready <-chan struct{}) error { return p.Await(ctx, ready) }
}

// Calls and messages each have the limit, so neither kind locks the other out.
func TestLimits(t *testing.T) {
	m := newBox(2, nil)
	for _, k := range []Kind{Message, Message, Call, Call, Callback, UnlimitedCall, Chore} {
		put(t, m, k)
	}
	if _, err := m.Put(&Entry{Kind: Message}); err != ErrFull {
		t.Errorf("a third message: %v", err)
	}
	if _, err := m.Put(&Entry{Kind: Call}); err == nil || err == ErrFull {
		t.Errorf("a third call: %v, want a refusal", err)
	}
	if got, want := m.Counts(), (Counts{Calls: 3, Messages: 2, Callbacks: 1, Queued: 7}); got != want {
		t.Errorf("Counts() = %+v, want %+v", got, want)
	}
	if _, err := newBox(2, nil).Put(&Entry{Kind: Message, Bytes: 1000}); err != nil {
		t.Errorf("a large message in an empty mailbox: %v", err)
	}
}

// Senders get room in the order in which they began to wait, apart from those that gave up.
func TestSendersWaitInLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newBox(1, nil)
		put(t, m, Message)
		impatient, cancel := context.WithCancel(t.Context())
		for i, ctx := range []context.Context{t.Context(), impatient, t.Context(), t.Context()} {
			go m.Wait(&Entry{Work: i, Kind: Message}, nil, awaiter(ctx, m, false))
			synctest.Wait()
		}
		cancel()
		synctest.Wait()
		var order []any
		for x := m.Next(); x != nil; x = m.Next() {
			order = append(order, x.Work)
			m.Done(x)
			synctest.Wait()
		}
		if want := []any{nil, 0, 2, 3}; !slices.Equal(order, want) {
			t.Errorf("the order is %v, want %v", order, want)
		}
	})
}

// A sender gives up only after a whole period in which no turn began.
func TestStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, start := newBox(1, nil), time.Now()
		put(t, m, Call)
		put(t, m, Message)
		time.AfterFunc(time.Second, func() { m.Next() })
		_, err := m.Wait(&Entry{Kind: Message}, nil, awaiter(t.Context(), m, true))
		if took := time.Since(start) - time.Second; !errors.Is(err, ErrStalled) || took < stallLimit || took > stallLimit+2*longestPause {
			t.Errorf("Wait() = %v after %v", err, time.Since(start))
		}
	})
}

// A mailbox closes once, after its last hold and its last detached call. Callbacks don't keep it open.
func TestClose(t *testing.T) {
	var closed closeCounter
	m := newBox(1, &closed)
	m.Hold()
	x := put(t, m, Call)
	put(t, m, Callback)
	m.Detach(m.Next())
	if m.Release(); closed != 0 {
		t.Error("the mailbox has closed while a call runs")
	}
	m.Done(x)
	m.Done(x)
	if _, err := m.Put(&Entry{Kind: Call}); closed != 1 || err != ErrClosed || m.Hold() {
		t.Errorf("closed %d times, and Put() = %v", closed, err)
	}
}

func TestTaggedEntriesAreIndexedOnce(t *testing.T) {
	const entries = 50
	m, looks := newBox(2*entries, nil), 0
	tagOf := func(x *Entry) uint32 { looks++; return x.Tag }
	var all []*Entry
	add := func(tag uint32) {
		all = append(all, &Entry{Kind: Call, Tag: tag})
		if _, err := m.Put(all[len(all)-1]); err != nil {
			t.Fatal(err)
		}
	}
	count := func(tag uint32) (n int) {
		m.EachTagged(tag, tagOf, func(*Entry, int) { n++ })
		return n
	}
	for tag := range uint32(entries) {
		add(tag + 1)
	}
	for i := range uint32(entries) {
		add(i + 1)
		before := count(i + 1)
		if m.Done(all[i]); before != 2 || count(i+1) != 1 {
			t.Fatalf("the tag %d has %d entries, and then %d", i+1, before, count(i+1))
		}
	}
	if looks > 3*entries {
		t.Errorf("%d entries were looked at %d times", 2*entries, looks)
	}
}
