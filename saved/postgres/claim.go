package postgres

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/vatwork/vatwork/saved"
)

// Hold implements saved.SharedDatabase. It fails if the database is unusable for the first Options.Takeover, in which the server may
// still be starting. Later, it retries until ctx ends. Errors that waiting does not mend, such as a wrong password, end it at once.
func (d *Database) Hold(ctx context.Context, node string) (saved.Held, error) {
	err := d.setUp(ctx, func(ctx context.Context, c connection) error { return d.prepare(ctx, c, "SELECT, INSERT, UPDATE") })
	if err != nil {
		return nil, err
	}
	last, changed := claim{}, time.Now()
	for {
		current, err := d.readClaim(ctx)
		switch {
		case isPermanent(err):
			return nil, fmt.Errorf("saved: PostgreSQL: %w", err)
		case err == nil && current.isSlot():
			return nil, fmt.Errorf("saved: PostgreSQL: the store %q has the name of a slot of another store, which has objects by key: set Options.Store to another name", d.store)
		case err == nil:
			holder, _, takeover := parseHolder(current.holder)
			takeover = cmp.Or(takeover, d.takeover) // The holder's own setting counts.
			if takeover != d.takeover && current.holder != last.holder {
				d.log().Warn("nodes of a saved store differ in Takeover: give them the same", "store", d.store, "peer", holder, "theirs", takeover, "own", d.takeover)
			}
			if current != last {
				last, changed = current, time.Now()
			}
			if current.isFreeFor(node) || time.Since(changed) > takeover {
				if h, err := d.take(ctx, current, node); err == nil || ctx.Err() != nil {
					return h, err
				}
			}
		}
		select {
		case <-time.After(d.takeover / 20):
		case <-ctx.Done():
			return nil, fmt.Errorf("saved: PostgreSQL: waiting for the node that has the references: %w", errors.Join(context.Cause(ctx), err))
		}
	}
}

// openClaims has the ids of the claims that this process has taken, and not closed yet.
var openClaims sync.Map

// isFreeFor reports whether a node need not wait: the holder has left, or the claim is the node's own and not open. Then either an earlier process has left
// it behind, since a node cannot run twice at once, or this one has closed it while the server did not answer.
func (c claim) isFreeFor(node string) bool {
	holder, id, _ := parseHolder(c.holder)
	_, isOpen := openClaims.Load(id)
	return c.holder == "" || holder == node && !isOpen
}

func (d *Database) readClaim(ctx context.Context) (claim, error) {
	return runOn(ctx, d, d.timeout, func(ctx context.Context, c connection) (current claim, err error) {
		isReplica := false
		err = c.queryRow(ctx, `SELECT pg_is_in_recovery(), term, beat, holder FROM vatwork_stores WHERE store = $1`, d.store).
			Scan(&isReplica, &current.epoch, &current.beat, &current.holder)
		return current, cmp.Or(err, onReplica(isReplica))
	})
}

// take makes the node the holder. It fails if the claim has changed since it was read. It waits for writes of the last holder.
func (d *Database) take(ctx context.Context, old claim, node string) (saved.Held, error) {
	sent, id := time.Now(), rand.Text()
	epoch, err := runOn(ctx, d, d.timeout, func(ctx context.Context, c connection) (epoch int64, err error) {
		err = c.queryRow(ctx, `
			WITH old AS MATERIALIZED (SELECT store FROM vatwork_stores WHERE store = $1 AND term = $2 AND beat = $3 FOR UPDATE)
			UPDATE vatwork_stores s SET term = term + 1, beat = beat + 1, holder = $4 FROM old WHERE s.store = old.store RETURNING term`,
			d.store, old.epoch, old.beat, formatHolder(node, id, d.takeover)).Scan(&epoch)
		return epoch, err
	})
	if err != nil {
		return nil, err
	}
	l := &lease{takeover: d.takeover}
	l.extend(sent)
	renewing, stop := context.WithCancel(context.Background())
	h := &storeHeld{held: d.newHeld(fence{d.store, epoch}, l, d.newSemaphore()), id: id, stop: stop}
	openClaims.Store(id, true)
	h.renewing.Go(func() { h.keepRenewing(renewing) })
	return h, nil
}

// storeHeld gives access to the entries of a whole store, and renews its claim.
type storeHeld struct {
	*held
	id       string // of the claim
	stop     func() // ends keepRenewing
	renewing sync.WaitGroup
}

// keepRenewing renews the claim until it is lost or ctx ends.
func (h *storeHeld) keepRenewing(ctx context.Context) {
	interval := h.lease.takeover / 5
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		sent := time.Now()
		timeout := max(time.Until(h.lease.end()), interval) // A process that was paused still gets time for an attempt.
		switch err := h.beat(ctx, timeout); {
		case err == nil:
			h.lease.extend(sent)
		case ctx.Err() != nil:
			return
		case errors.Is(err, errLost), errors.Is(err, errNoAnswer), h.Err() != nil:
			h.lose()
			return
		}
	}
}

// beat renews the claim once.
func (h *storeHeld) beat(ctx context.Context, timeout time.Duration) error {
	return h.changeClaim(ctx, timeout, `UPDATE vatwork_stores SET beat = beat + 1 WHERE store = $1 AND term = $2`)
}

// changeClaim runs a statement on the row of this holder. It returns errLost if another node has taken over.
func (h *storeHeld) changeClaim(ctx context.Context, timeout time.Duration, statement string) error {
	_, err := runOn(ctx, h.db, timeout, withoutResult(func(ctx context.Context, c connection) error {
		return h.epoch.fenced(ctx, c, func(epoch int64) error { return changeOwn(ctx, c, statement, h.store, epoch) })
	}))
	return err
}

// Close implements saved.Database. The next node can take over at once.
func (h *storeHeld) Close() error {
	h.stop()
	h.renewing.Wait()
	h.lose()
	defer openClaims.Delete(h.id)
	err := h.changeClaim(context.Background(), h.db.timeout, `UPDATE vatwork_stores SET holder = '' WHERE store = $1 AND term = $2`)
	if errors.Is(err, errLost) { // The next node has taken over already.
		return nil
	}
	return err
}
