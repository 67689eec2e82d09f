package postgres

import (
	"context"
	"math/rand/v2"

	"github.com/vatwork/vatwork/saved/internal/lock"
)

// An epoch is the number of a holder's claim to the entries. A node that takes over gets the next number, and then statements with an earlier
// number change nothing.
//
// If a connection ends before the server has answered a write, the write may still happen, after later writes. So the holder then takes a new
// number before it continues.
type epoch struct {
	changing lock.Lock // guards the fields below
	number   int64
	next     int64 // the new number to take, because a write with the old one may still happen; or 0
}

// outdate makes the holder take a new epoch before the next statement, if number is still its epoch.
func (h *held) outdate(number int64) {
	h.epoch.changing.Lock()
	defer h.epoch.changing.Unlock()
	if h.epoch.number == number && h.epoch.next == 0 {
		// Other nodes count up by one, so only this holder can have set a number that is so far away. It recognizes that if the answer gets lost.
		h.epoch.next = number + 1<<20 + rand.Int64N(1<<32)
	}
}

// renumber takes a new epoch. Like a node that takes over, it waits for writes with the old number: they hold FOR KEY SHARE, which conflicts with
// FOR UPDATE, but not with a plain UPDATE.
const renumber = `
WITH old AS MATERIALIZED (SELECT store FROM vatwork_stores WHERE store = $1 AND term IN ($2, $3) FOR UPDATE)
UPDATE vatwork_stores s SET term = $3 FROM old WHERE s.store = old.store`

// currentEpoch returns the epoch of the holder. If the epoch is outdated, it first takes a new one over c.
func (h *held) currentEpoch(ctx context.Context, c connection) (int64, error) {
	h.epoch.changing.Lock()
	defer h.epoch.changing.Unlock()
	if h.epoch.next != 0 {
		if err := c.change(ctx, renumber, h.store, h.epoch.number, h.epoch.next); err != nil {
			return 0, err
		}
		h.epoch.number, h.epoch.next = h.epoch.next, 0
	}
	return h.epoch.number, nil
}

// usableEpoch returns the epoch of the holder, unless it is outdated or being changed.
func (h *held) usableEpoch() (number int64, isUsable bool) {
	if !h.epoch.changing.TryLock() {
		return 0, false
	}
	defer h.epoch.changing.Unlock()
	return h.epoch.number, h.epoch.next == 0
}

// inEpoch runs a statement that returns errLost if the row of the store does not have the given epoch.
func (h *held) inEpoch(ctx context.Context, c connection, run func(epoch int64) error) error {
	for last := int64(-1); ; {
		now, err := h.currentEpoch(ctx, c)
		if err != nil {
			return err
		}
		if now == last {
			return errLost
		}
		if err := run(now); err != errLost {
			return err
		}
		last = now // The holder itself may have changed it meanwhile.
	}
}
