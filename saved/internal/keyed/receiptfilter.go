package keyed

import (
	"context"
	"encoding/binary"
	"iter"
	"time"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// A receiptFilter is a Bloom filter of a slot's receipts. Nearly all idempotency keys are new, and the filter proves that
// without a read, which would block the object for a round trip to the database. The slot's owner is the only writer, so
// the filter misses no receipt. Expired receipts stay in it until it is full and gets rebuilt.
//
// A filter without bits has not been built, and may contain anything.
type receiptFilter struct {
	bits []uint64
	room int // how many more receipts it is sized for
}

// With these, a full filter takes about one new key in 1,700 for a known one.
const (
	filterBitsPerKey = 16
	filterProbes     = 8
	minFilterRoom    = 1024
)

// newReceiptFilter returns a filter with the given hashes, and room for as many more.
func newReceiptFilter(hashes []uint64) receiptFilter {
	f := receiptFilter{room: 2*len(hashes) + minFilterRoom}
	f.bits = make([]uint64, f.room*filterBitsPerKey/64)
	for _, h := range hashes {
		f.add(h)
	}
	return f
}

// hashReceipt hashes a receipt's key, or its key in the queue. Both end with the object's id and a digest, which are
// uniformly distributed already.
func hashReceipt(key string) uint64 {
	var end [8 + len(digest{})]byte
	copy(end[:], key[max(len(key)-len(end), 0):])
	return binary.BigEndian.Uint64(end[:]) ^ binary.BigEndian.Uint64(end[8:])
}

// probes yields the words and masks of a hash's bits.
func (f *receiptFilter) probes(hash uint64) iter.Seq2[*uint64, uint64] {
	return func(yield func(*uint64, uint64) bool) {
		for i := uint64(0); i < filterProbes && f.bits != nil; i++ {
			bit := (hash + i*(hash>>32|1)) % uint64(64*len(f.bits))
			if !yield(&f.bits[bit/64], 1<<(bit%64)) {
				return
			}
		}
	}
}

func (f *receiptFilter) add(hash uint64) {
	f.room--
	for word, mask := range f.probes(hash) {
		*word |= mask
	}
}

func (f *receiptFilter) mayContain(hash uint64) bool {
	for word, mask := range f.probes(hash) {
		if *word&mask == 0 {
			return false
		}
	}
	return true
}

// noteKeyLocked adds a claimed key to the filter, and reports whether its receipt may be on disk. If the filter is full
// or missing, it starts to build the next one. The caller holds mu.
func (t *receipts) noteKeyLocked(key string) (mayBeStored bool) {
	hash := hashReceipt(key)
	mayBeStored = t.filter.mayContain(hash)
	t.filter.add(hash)
	t.claims++
	switch {
	case t.unscanned != nil:
		t.unscanned = append(t.unscanned, hash)
	case t.filter.room <= 0:
		for claimed := range t.unwritten { // includes key
			t.unscanned = append(t.unscanned, hashReceipt(claimed))
		}
		go t.rebuildFilter(t.slot.Lost, t.claims)
	}
	return mayBeStored
}

// scannedPerClaim is how many receipts each claim pays for, which makes the first filter about as expensive as the reads
// that claims have made without it.
const scannedPerClaim = 8

// rebuildFilter replaces the filter. After a failure, a later claim tries again.
func (t *receipts) rebuildFilter(ctx context.Context, claims int) {
	next, err := t.scan(ctx, claims)
	if err != nil {
		clock.Sleep(ctx, time.Second)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range t.unscanned {
		next.add(h)
	}
	if err == nil {
		t.filter = next
	}
	t.unscanned = nil
}

// scan returns a filter of the stored receipts. If the slot has had too few claims to be worth it, the result is a filter
// that has not been built, with room for that many.
func (t *receipts) scan(ctx context.Context, claims int) (receiptFilter, error) {
	queue := storage.Selection{Prefix: diskkey.ReceiptQueue, Want: storage.Keys}
	count, err := storage.CountEntries(ctx, t.slot, queue)
	if err != nil || count == 0 {
		return newReceiptFilter(nil), err
	}
	if missing := int(count/scannedPerClaim) - claims; missing > 0 {
		return receiptFilter{room: missing}, nil
	}
	var hashes []uint64
	for e, err := range storage.Entries(ctx, t.slot, queue) {
		if err != nil && !storage.IsDamaged(err) {
			return receiptFilter{}, err
		}
		hashes = append(hashes, hashReceipt(e.Key))
	}
	return newReceiptFilter(hashes), nil
}
