//go:build unix

package postgres

import (
	"bytes"
	"context"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/pg"
	"github.com/vatwork/vatwork/saved"
)

// TestReadTogether reads from three slots with one statement, in a store whose name has the separators of the arguments. It leaves
// large values to their readers, and so it does with a slot whose last write may still happen, or whose tables were replaced.
func TestReadTogether(t *testing.T) {
	pool, _ := connect(t)
	m, held := takeThree(t, New(pool, Options{Store: `a "b\ c,d;e:{é}'`, Takeover: time.Hour}))
	entries := []saved.Entry{
		{Key: "\x00 :;,*", Value: []byte("-")}, {Key: "empty", Value: []byte{}}, {Key: "none"},
		{Key: "large", Value: []byte(strings.Repeat("x", maxSharedBytes+1))},
	}
	if done := setTogether(t, m, held, entries...); done != [3]bool{true, true, true} {
		t.Fatalf("done: %v, want all", done)
	}
	unsure, replaced := &held[1].(*slotHeld).epoch, &held[2].(*slotHeld).epoch
	unsure.outdate(unsure.fence.Epoch)
	replaced.fence.Incarnation += " earlier"
	var all []*sharedRead
	for slot := range 3 {
		for _, e := range entries {
			all = append(all, &sharedRead{slot: held[slot].(*slotHeld).held, key: e.Key})
		}
	}
	m.readTogether(all)
	for i, r := range all {
		slot, want := i/len(entries), entries[i%len(entries)]
		isRight := func(value []byte) bool {
			return bytes.Equal(value, want.Value) && (value == nil) == (want.Value == nil)
		}
		if r.isDone != (slot == 0 && want.Key != "large") || r.isDone && !isRight(r.value) {
			t.Errorf("the shared read of %q in slot %d is done: %v, with %.20q", want.Key, slot, r.isDone, r.value)
		}
		if value, err := held[slot].Get(t.Context(), want.Key); slot < 2 && (err != nil || !isRight(value)) {
			t.Errorf("Get(%q) in slot %d = %.20q, %v", want.Key, slot, value, err)
		}
	}
}

// Reads that arrive while a statement runs share the next one.
func TestWaitingReadsShareStatement(t *testing.T) {
	w := newWire(t)
	m, held := takeThree(t, New(openPool(t, w.Address()), Options{Store: t.Name(), Takeover: time.Hour}))
	var entries []saved.Entry
	for i := range 100 {
		entries = append(entries, saved.Entry{Key: strconv.Itoa(i), Value: []byte{byte(i)}})
	}
	setTogether(t, m, held, entries...)
	var shared, single atomic.Int64
	w.Handle(func(r *pg.Request) {
		if strings.Contains(r.Text(), readFunction.name) {
			shared.Add(1)
		} else if strings.Contains(r.Text(), "FROM vatwork_entries") {
			single.Add(1)
		}
	})
	m.reads.hasSender = true
	var readers sync.WaitGroup
	for i, e := range entries {
		readers.Go(func() {
			if value, err := held[i%3].Get(t.Context(), e.Key); err != nil || !bytes.Equal(value, e.Value) {
				t.Errorf("Get(%q) = %v, %v, want %v", e.Key, value, err, e.Value)
			}
		})
	}
	for m.reads.count()+int(single.Load()) < len(entries) {
		time.Sleep(time.Millisecond)
	}
	m.sendReads()
	readers.Wait()
	if shared.Load() != 1 || single.Load() != 0 {
		t.Errorf("%d shared and %d single statements, want one shared", shared.Load(), single.Load())
	}
}

// A shared read isn't sent if its callers leave while it waits for its turn or for a connection.
func TestAbandonedReadIsNotSent(t *testing.T) {
	w := newWire(t)
	pool := openPool(t, w.Address())
	m, held := takeThree(t, New(pool, Options{Store: t.Name(), Takeover: time.Hour}))
	var sent atomic.Int64
	w.Handle(func(r *pg.Request) {
		if strings.Contains(r.Text(), readFunction.name) {
			sent.Add(1)
		}
	})
	// queue leaves a read in the queue, whose caller has left when leave returns.
	queue := func() (leave func()) {
		ctx, cancel := context.WithCancel(t.Context())
		var reader sync.WaitGroup
		m.reads.mu.Lock()
		m.reads.hasSender = true
		m.reads.mu.Unlock()
		reader.Go(func() { _, _ = held[0].Get(ctx, "key") })
		for m.reads.count() == 0 {
			time.Sleep(time.Millisecond)
		}
		return func() { cancel(); reader.Wait() }
	}
	take := func() []*sharedRead {
		m.reads.mu.Lock()
		defer m.reads.mu.Unlock()
		all := m.reads.waiting
		m.reads.waiting = nil
		return all
	}
	queue()()
	m.readTogether(take())

	pool.SetMaxOpenConns(1)
	busy, err := pool.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	leave, waits := queue(), pool.Stats().WaitCount
	var sender sync.WaitGroup
	sender.Go(func() { m.readTogether(take()) })
	for pool.Stats().WaitCount == waits {
		time.Sleep(time.Millisecond)
	}
	leave()
	busy.Close()
	sender.Wait()
	if sent.Load() != 0 {
		t.Errorf("%d statements were sent for callers that had left", sent.Load())
	}
}
