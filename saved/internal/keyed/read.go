package keyed

import (
	"cmp"
	"context"
	"iter"
	"math"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/commit"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat/ref"
)

// IsQuiet reports whether Read has nothing to say to a follower who has seen the events up to a number.
func (f *feed) IsQuiet(after int64) bool {
	onDisk, _, isKnown := f.peek()
	return isKnown && onDisk.Last == after
}

// partBytes is after how many bytes of events Read stops.
const partBytes = 256 << 10

// Read returns the next events after a position: see storeapi.Part. Unless key is "", it leaves out those of other objects.
func (f *feed) Read(ctx context.Context, key string, from storeapi.Position) (storeapi.Part, error) {
	part := storeapi.Part{Slot: from.Slot, After: from.After, Last: from.After}
	onDisk, recent, err := f.look(ctx)
	switch {
	case storage.IsDamaged(err): // Another attempt would not help.
		return part, exception.Failed("saved: the feed of %q cannot be read in slot %d: restore the database from a backup: %v", f.name, from.Slot, err)
	case err != nil:
		return part, exception.Unread("the feed", err)
	case from.After < 0:
		part.After, part.Last = onDisk.Removed, onDisk.Last
		return part, nil
	case from.After > onDisk.Last: // unless the next node has added events
		return part, cmp.Or(f.lease.Confirm(ctx), exception.Failed(
			"the cursor is ahead of the feed: it belongs to another database, or this one was restored from a backup"))
	}
	size, count := 0, 0
	for e, err := range f.between(ctx, max(from.After, onDisk.Removed), onDisk.Last, recent) {
		if err != nil {
			return part, exception.Unread("the feed", err)
		}
		if count == 0 {
			part.After = e.Number - 1
		} else if e.Number != part.Last+1 {
			break // The next part begins with the gap.
		}
		if part.Last = e.Number; e.Key != "" && (key == "" || key == e.Key) { // An erased event has no key.
			part.Events, size = append(part.Events, e), size+sizeOf(e)
		}
		if count++; count == lease.PageSize || size >= partBytes {
			break
		}
	}
	if count == 0 {
		part.After, part.Last = onDisk.Last, onDisk.Last
	}
	return part, nil
}

// between yields the events after a number, up to the last one. It leaves out those that are damaged, or that Trim has just removed.
func (f *feed) between(ctx context.Context, after, last int64, recent []storeapi.Event) iter.Seq2[storeapi.Event, error] {
	return func(yield func(storeapi.Event, error) bool) {
		if missing := int(last - after); missing <= len(recent) {
			for _, e := range recent[len(recent)-missing:] {
				if !yield(e, nil) {
					return
				}
			}
			return
		}
		for entry, err := range f.lease.Range(ctx, f.prefix(), f.key(after)) {
			if err != nil && !storage.IsDamaged(err) {
				yield(storeapi.Event{}, err)
				return
			}
			var e storeapi.Event
			if err != nil || ref.Unmarshal(entry.Value, &e) != nil || entry.Key != f.key(e.Number) {
				continue
			}
			if e.Number > last || !yield(e, nil) {
				return
			}
		}
	}
}

// trimmedAtOnce is how many events one write removes.
const trimmedAtOnce = 1000

// Trim removes the events from before a time, and those that more than keep others follow.
func (f *feed) Trim(ctx context.Context, before time.Time, keep int64) error {
	if !f.trimming.TryLock() {
		return nil // erase would write removed events again.
	}
	defer f.trimming.Unlock()
	for last := int64(math.MaxInt64); ; {
		onDisk, _, err := f.look(ctx)
		if err != nil {
			return err
		}
		last = min(last, onDisk.Last) // Events that come meanwhile don't count, or a busy feed would never let Trim return.
		upTo := max(onDisk.Removed, last-keep)
		if upTo == onDisk.Removed && f.oldest < before.UnixNano() {
			if upTo, err = f.lastBefore(ctx, before, onDisk); err != nil {
				return err
			}
		}
		if upTo = min(upTo, onDisk.Removed+trimmedAtOnce); upTo == onDisk.Removed {
			return nil
		}
		// The key of the last event that goes stays until the next time, with an empty value. So readBounds finds its number if no event is left.
		w := &commit.Write{Entries: []database.Entry{{Key: f.key(upTo), Value: []byte{}}}}
		for number := onDisk.Removed; number < upTo; number++ {
			w.Entries = append(w.Entries, database.Entry{Key: f.key(number)})
		}
		if err := f.write(ctx, w, nil, upTo); err != nil {
			return err
		}
		if err := cmp.Or(w.Wait(), ctx.Err()); err != nil {
			return err
		}
	}
}

// lastBefore returns the number of the last event from before a time, as far as one write can remove them.
func (f *feed) lastBefore(ctx context.Context, before time.Time, onDisk storeapi.Bounds) (int64, error) {
	for e, err := range f.between(ctx, onDisk.Removed, onDisk.Last, nil) {
		if err != nil {
			return 0, err
		}
		if e.Time >= before.UnixNano() || e.Number > onDisk.Removed+trimmedAtOnce {
			f.oldest = e.Time
			return e.Number - 1, nil
		}
	}
	return onDisk.Last, nil
}
