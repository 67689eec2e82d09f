package postgres

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/saved/internal/lock"
)

var errLost error = exc.New(exc.Disconnected, "", "the object may be at another node now")

// held gives access to the entries while they belong to this node. It implements saved.Held.
type held struct {
	*Database
	store   string
	lease   *lease
	isSlot  bool          // Then Err may return an error too early: see members.Confirm.
	queries chan struct{} // has a value for each running query; see ask
	epoch   epoch

	lost context.Context // ends when another node can take over, or soon after
	lose func()          // ends lost
}

// A lease is the time for which no other node takes over.
type lease struct {
	takeover time.Duration
	until    atomic.Pointer[time.Time]
}

func newHeld(d *Database, store string, number int64, l *lease, queries chan struct{}) *held {
	h := &held{Database: d, store: store, lease: l, epoch: epoch{changing: lock.New(), number: number}, queries: queries}
	h.lost, h.lose = context.WithCancel(context.Background())
	return h
}

// extend records a claim that was sent at the given time. Other nodes see the claim later, and wait for Takeover from then on. The lease is a
// tenth shorter, because clocks may run at different speeds.
func (l *lease) extend(sent time.Time) {
	until := sent.Add(l.takeover * 9 / 10)
	l.until.Store(&until)
}

func (l *lease) isOver() bool {
	until, now := *l.until.Load(), time.Now()
	// The monotonic clock may stop while the machine is suspended, and the wall clock can be set back.
	return !now.Before(until) || !now.Round(0).Before(until.Round(0))
}

// Err implements saved.Held.
func (h *held) Err() error {
	if h.lost.Err() != nil || h.lease.isOver() {
		return errLost
	}
	return nil
}

// Lost implements saved.Held.
func (h *held) Lost() <-chan struct{} { return h.lost.Done() }

// maxQueries is how many queries run at once, besides those that renew the claim. Others wait. Without a bound, callers could use up the
// connections that the server allows (100 by default), and the claim would be lost.
const maxQueries = 16

// queries returns how many queries may run at once. One connection is left for the claim, if the pool may have several.
func (d *Database) queries() int {
	if most := d.pool.Stats().MaxOpenConnections; most > 0 {
		return max(1, min(maxQueries, most-1))
	}
	return maxQueries
}

// ask is like awaitQuery, for a query on the entries.
func ask[T any](ctx context.Context, h *held, f func(context.Context, connection) (T, error)) (T, error) {
	var none T
	if h.lost.Err() != nil || !h.isSlot && h.lease.isOver() {
		return none, errLost // Asking the server is useless.
	}
	select {
	case h.queries <- struct{}{}:
	case <-ctx.Done():
		return none, context.Cause(ctx)
	case <-h.lost.Done():
		return none, errLost
	}
	defer func() { <-h.queries }()
	value, err := await(ctx, h.takeover, h.lost.Done(), func(ctx context.Context) (T, error) { return withConnection(ctx, h.Database, f) })
	if err == errLost {
		h.lose()
	}
	return value, answered(ctx, err)
}

// storeHeld is held for a whole store, which has a claim of its own. Slots have slotHeld.
type storeHeld struct {
	*held
	run      string // see claim; while it is open, open has it
	stop     func() // ends renew
	renewing sync.WaitGroup
}

// open has the runs of this process that are not closed yet. A holder that closes while the server does not answer cannot give up its claim. The node
// need not wait for that claim when it takes the store again.
var open sync.Map // of strings

// renew keeps renewing the claim until it is lost or ctx ends.
func (h *storeHeld) renew(ctx context.Context) {
	tick := time.NewTicker(h.takeover / 5)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		sent := time.Now()
		patience := max(time.Until(*h.lease.until.Load()), h.takeover/5) // A process that was paused still gets time for an attempt.
		err := h.beat(ctx, patience)
		if err == nil {
			h.lease.extend(sent)
		} else if ctx.Err() == nil && (err == errLost || err == errNoAnswer || h.Err() != nil) {
			h.lose()
			return
		}
	}
}

// beat renews the claim once.
func (h *storeHeld) beat(ctx context.Context, patience time.Duration) error {
	return h.changeClaim(ctx, patience, `UPDATE vatwork_stores SET beat = beat + 1 WHERE store = $1 AND term = $2`)
}

// changeClaim runs a statement on the row of this holder. It returns errLost if another node has taken over.
func (h *storeHeld) changeClaim(ctx context.Context, patience time.Duration, statement string) error {
	_, err := awaitQuery(ctx, h.Database, patience, func(ctx context.Context, c connection) (any, error) {
		return nil, h.inEpoch(ctx, c, func(epoch int64) error { return c.change(ctx, statement, h.store, epoch) })
	})
	return err
}

// Close implements saved.Database. The next node can take over at once.
func (h *storeHeld) Close() error {
	h.stop()
	h.renewing.Wait()
	h.lose()
	defer open.Delete(h.run)
	err := h.changeClaim(context.Background(), h.takeover, `UPDATE vatwork_stores SET holder = '' WHERE store = $1 AND term = $2`)
	if err == errLost { // The next node has taken over already.
		return nil
	}
	return err
}
