package postgres

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/saved"
)

// Options are the settings of a [Database].
type Options struct {
	// Store is the name of the store. Stores with other names can be in the same database. Empty means "saved".
	Store string

	// Takeover is how long the host can fail to renew its claim before another node takes over. 0 means ten seconds, and 1.4 seconds for
	// objects by key. The setting of the host counts. So give all nodes the same value: the log says if they differ.
	Takeover time.Duration

	// Logger gets problems that no call returns. nil means the logger of the node.
	Logger *slog.Logger
}

// A Database keeps the entries of a store. It implements saved.SharedDatabase.
type Database struct {
	pool     *sql.DB
	isInline bool // see inline
	store    string
	takeover time.Duration
	ofKeys   time.Duration // Takeover for objects by key
	hasLog   bool          // the logger was set by Options.Logger
	log      atomic.Pointer[slog.Logger]

	hasFunction atomic.Bool // see createFunction
}

// New returns a Database that uses the given pool. It does not connect yet. The pool belongs to the caller, who can close it after the
// store. A store uses up to 17 connections at a time, or as many as the pool may open. Call pool.SetMaxIdleConns(17): by default a pool closes all
// idle connections but two, and opening one takes longer than a statement.
func New(pool *sql.DB, o Options) *Database {
	d := &Database{
		pool: pool, isInline: needsInline(pool), store: cmp.Or(o.Store, "saved"),
		takeover: cmp.Or(o.Takeover, 10*time.Second), ofKeys: cmp.Or(o.Takeover, 1400*time.Millisecond),
		hasLog: o.Logger != nil,
	}
	d.log.Store(cmp.Or(o.Logger, slog.Default()))
	return d
}

// LogTo sets the logger, unless Options.Logger is set. saved.Open and saved.Serve call it.
func (d *Database) LogTo(log *slog.Logger) {
	if !d.hasLog {
		d.log.Store(log)
	}
}

// Hold implements saved.SharedDatabase. It fails if the database is unusable for the first Options.Takeover, in which the server may
// still be starting. Later, it retries until ctx ends. Errors that waiting does not mend, such as a wrong password, end it at once.
func (d *Database) Hold(ctx context.Context, node string) (saved.Held, error) {
	if err := d.begin(ctx, func(ctx context.Context, c connection) error { return d.prepare(ctx, c, "SELECT, INSERT, UPDATE") }); err != nil {
		return nil, err
	}
	last, seen := claim{}, time.Now() // seen is when last has changed
	for {
		now, err := d.read(ctx)
		switch {
		case isPermanent(err):
			return nil, fmt.Errorf("saved: PostgreSQL: %w", err)
		case err == nil && now.isSlot():
			return nil, fmt.Errorf("saved: PostgreSQL: the store %q has the name of a slot of another store, which has objects by key: set Options.Store to another name", d.store)
		case err == nil:
			holder, _, patience := now.parts()
			patience = cmp.Or(patience, d.takeover) // The holder's own setting counts.
			if now != last {
				if patience != d.takeover && now.holder != last.holder {
					d.log.Load().Warn("nodes of a saved store differ in Takeover: give them the same", "store", d.store, "peer", holder, "theirs", patience, "own", d.takeover)
				}
				last, seen = now, time.Now()
			}
			if now.isFree(node) || time.Since(seen) > patience {
				if h, err := d.take(ctx, now, node); h != nil || ctx.Err() != nil {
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

// begin calls f until it succeeds, for as long as Options.Takeover.
func (d *Database) begin(ctx context.Context, f func(context.Context, connection) error) error {
	if d.takeover < time.Millisecond {
		return fmt.Errorf("saved: postgres.Options.Takeover is %v: want a millisecond or more", d.takeover)
	}
	if err := d.checkName(); err != nil {
		return err
	}
	began := time.Now()
	for tries := 1; ; tries++ {
		_, err := awaitQuery(ctx, d, d.takeover, func(ctx context.Context, c connection) (any, error) { return nil, f(ctx, c) })
		if err == nil {
			return nil
		}
		if u, is := errors.AsType[*url.Error](err); is {
			return fmt.Errorf("saved: PostgreSQL: the address of the database: %w", u.Err) // u has the whole address, with the password.
		}
		if isPermanent(err) || ctx.Err() != nil || time.Since(began) > d.takeover {
			return fmt.Errorf("saved: PostgreSQL: %w", err)
		}
		if tries == 2 { // One failure is usual when two nodes create the tables at once.
			d.log.Load().Warn("the database cannot be used yet: trying again", "store", d.store, "for", d.takeover, "err", err)
		}
		time.Sleep(min(d.takeover/100, 100*time.Millisecond))
	}
}

// take makes the node the holder, and returns nil if the claim has changed meanwhile. It waits for writes of the last holder.
func (d *Database) take(ctx context.Context, old claim, node string) (saved.Held, error) {
	sent, run := time.Now(), rand.Text()
	epoch, err := awaitQuery(ctx, d, d.takeover, func(ctx context.Context, c connection) (epoch int64, err error) {
		err = c.queryRow(ctx, `
			WITH old AS MATERIALIZED (SELECT store FROM vatwork_stores WHERE store = $1 AND term = $2 AND beat = $3 FOR UPDATE)
			UPDATE vatwork_stores s SET term = term + 1, beat = beat + 1, holder = $4 FROM old WHERE s.store = old.store RETURNING term`,
			d.store, old.epoch, old.beat, node+"/"+run+"/"+d.takeover.String()).Scan(&epoch)
		return epoch, err
	})
	if err != nil {
		return nil, err
	}
	renewing, stop := context.WithCancel(context.Background())
	h := &storeHeld{held: newHeld(d, d.store, epoch, &lease{takeover: d.takeover}, make(chan struct{}, d.queries())), run: run, stop: stop}
	h.lease.extend(sent)
	open.Store(run, true)
	h.renewing.Go(func() { h.renew(renewing) })
	return h, nil
}

func (d *Database) read(ctx context.Context) (claim, error) {
	return awaitQuery(ctx, d, d.takeover, func(ctx context.Context, c connection) (now claim, err error) {
		isReplica := false
		err = c.queryRow(ctx, `SELECT pg_is_in_recovery(), term, beat, holder FROM vatwork_stores WHERE store = $1`, d.store).
			Scan(&isReplica, &now.epoch, &now.beat, &now.holder)
		return now, cmp.Or(err, onReplica(isReplica))
	})
}

// prepare checks the server, and creates the tables, the function and the row of the store. needed are the rights that the user needs on vatwork_stores.
func (d *Database) prepare(ctx context.Context, c connection, needed string) error {
	var fsync string
	if err := c.queryRow(ctx, `SELECT current_setting('fsync')`).Scan(&fsync); err != nil {
		return err
	}
	if fsync != "on" {
		return permanent{errors.New("the server would lose what it has acknowledged: set fsync = on in its configuration")}
	}
	if err := c.createTables(ctx, needed); err != nil {
		return err
	}
	if err := c.findFunction(ctx); err != nil {
		return err
	}
	return c.mayChange(ctx, `INSERT INTO vatwork_stores VALUES ($1, 0, 0, '') ON CONFLICT DO NOTHING`, d.store)
}
