package keyed

import (
	"context"
	"fmt"
	"strings"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// A slot takes any new idempotency key until it has IdempotencyCount, or half of that for an outsider's. Beyond that limit,
// there is a reserve of another IdempotencyCount for the objects that haven't filled the slot. An object gets a new key
// while it has fewer than a quarter of the room that is left, so each busy object leaves most of the reserve to the others.
const reserveShares = 4

// A keyCount caches the number of an object's receipts, so that a busy object's refusals need no reads.
type keyCount struct {
	count    int64 // or a few more
	removals int   // receipts.removals when it was counted
}

// admitKey returns an error if the object can't have the new key that it has just claimed.
func (o *object) admitKey(ctx context.Context, isOutsiders bool) error {
	t, most := &o.slot.receipts, o.slot.service.IdempotencyCount
	limit := most
	if isOutsiders {
		limit /= 2
	}
	taken, err := t.taken(ctx, isOutsiders)
	if err != nil {
		return err
	}
	if taken > limit {
		own, err := o.countKeys(ctx)
		if err != nil {
			return err
		}
		if own*reserveShares > most-(taken-limit) {
			return errNoRoomForKey(isOutsiders)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if o.keys != nil {
		o.keys.count++
	}
	return nil
}

func errNoRoomForKey(isOutsiders bool) error {
	whose := ""
	if isOutsiders {
		whose = " from outside the cluster"
	}
	return exc.New(exc.Overloaded, "", fmt.Sprintf("the object's shard is out of idempotency keys: "+
		"ServeOptions.IdempotencyCount allows this object no more%s until some expire", whose))
}

// countKeys returns how many receipts the object has.
func (o *object) countKeys(ctx context.Context) (int64, error) {
	t := &o.slot.receipts
	t.mu.Lock()
	removals, cached := t.removals, o.keys != nil && o.keys.removals == t.removals
	var count int64
	if cached {
		count = o.keys.count
	}
	t.mu.Unlock()
	if cached {
		return count, nil
	}
	count, err := storage.CountEntries(ctx, o.slot, storage.Selection{Prefix: diskkey.Receipts + o.id})
	if err != nil {
		return 0, unreadEntry(err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, r := range t.unwritten {
		if r != nil && strings.HasPrefix(key, diskkey.Receipts+o.id) {
			count++
		}
	}
	o.keys = &keyCount{count, removals}
	return count, nil
}

// taken returns how many receipts count against IdempotencyCount, including the claimed ones. That lacks the stored ones until
// the first trim has counted them, so for an outsider it goes by their first page.
func (t *receipts) taken(ctx context.Context, isOutsiders bool) (int64, error) {
	t.mu.Lock()
	isUnknown, added := isOutsiders && !t.isCounted && t.inherited == nil, t.count
	t.mu.Unlock()
	var first storage.Page
	if isUnknown {
		var err error
		unexpired := storage.Selection{Prefix: diskkey.ReceiptQueue, After: queueEnd(t.slot.service.clock.Now()), Want: storage.Count}
		if first, err = t.slot.Select(ctx, unexpired); err != nil {
			return 0, unreadEntry(err)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if isUnknown {
		t.inherited = new(max(int64(first.Examined)-added, 0))
	}
	count := max(t.count-t.waiting, 0) + int64(len(t.unwritten))
	if isOutsiders && !t.isCounted {
		count += *t.inherited
	}
	return count, nil
}
