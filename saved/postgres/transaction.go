package postgres

import (
	"context"
	"database/sql"
	"errors"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
)

var errAlwaysInTransaction error = permanent{errors.New("the driver runs all statements in a transaction, " +
	"where writes wouldn't be committed: give the store a pool in autocommit mode")}

// errProgramsTransaction says that the program gets more time for its transaction: see transactionGuard.giveBack.
var errProgramsTransaction = errors.New("the program has a transaction on the connection")

const (
	// commitWait is shorter than the second that a node's lease for durable objects has left when its renewal is due.
	commitWait = 700 * time.Millisecond // how long the store waits for a BEGIN statement's transaction in a pool of several connections, at most a quarter of Options.Takeover; beyond: it is rolled back

	commitPause = 5 * time.Millisecond  // between two checks of whether the program has finished its transaction
	probePause  = 20 * time.Millisecond // the same if a check needs statements, during which the program can't have its connection
)

// A transactionGuard keeps one operation out of the transactions that the program has begun with a BEGIN statement on the pool. In
// such a transaction, writes succeed without a commit, and reads can see an old snapshot.
//
// A pool hands out its latest idle connection first, so a lone goroutine gets the same one back until its COMMIT, and a rollback
// would commit only the later statements. So the guard waits for the transaction, and then takes it for forgotten. If the pool has
// a single connection, the program can rely on getting that back, and the wait is unlimited, as for BeginTx.
type transactionGuard struct {
	db    *Database
	until time.Time // the end of a limited wait

	pause     time.Duration // before the next attempt; 0 before the first
	idle      int           // connections that were idle after giveBack
	isPolling atomic.Bool   // It has set Database.awaitsCommit.
}

// guardOperation returns the guard for an operation that begins now. The caller must call end.
func (d *Database) guardOperation() *transactionGuard {
	return &transactionGuard{db: d, until: time.Now().Add(d.commitWait)}
}

func (g *transactionGuard) hasSingleConnection() bool {
	return g.db.pool.Stats().MaxOpenConnections == 1
}

// acquire is like connector.acquire. The caller must call check before it uses the connection.
func (g *transactionGuard) acquire(ctx context.Context) (*sql.Conn, error) {
	for pause := g.pause; pause > 0 || g.mustStandBack(); pause = 0 {
		if !clock.Sleep(ctx, max(pause, commitPause)) {
			return nil, context.Cause(ctx)
		}
	}
	return g.db.pool.acquire(ctx)
}

// mustStandBack reports whether an awaited transaction's connection is probably in use, by the program or by another operation's
// check. The pool would then hand out a second one, and afterwards give that to the program's next statement.
func (g *transactionGuard) mustStandBack() bool {
	if !g.db.awaitsCommit.Load() || !time.Now().Before(g.until) {
		return false
	}
	return !g.isPolling.Load() || g.db.pool.Stats().Idle < g.idle
}

// check returns nil if c is outside of any transaction. It rolls back one that is forgotten, or has failed: a script stops at its
// error, and nobody may ever end that.
func (g *transactionGuard) check(ctx context.Context, c connection) error {
	status, err := c.status(ctx)
	if status == statusOpen && (time.Now().Before(g.until) || g.hasSingleConnection() && lastStatus(c.conn) == statusOpen) {
		return errProgramsTransaction
	}
	g.end()
	if err != nil || status == statusIdle {
		return err
	}
	g.db.log().Warn("rolling back a transaction that the program left open in the connection pool: "+
		"use BeginTx instead of a BEGIN statement, and give the store its own pool", "store", g.db.store)
	if err := c.exec(ctx, `ROLLBACK`); err != nil {
		return err
	}
	status, err = c.status(ctx)
	if err == nil && status != statusIdle {
		return errAlwaysInTransaction
	}
	return err
}

// giveBack returns a connection to the pool after errProgramsTransaction. The caller then starts over with acquire.
func (g *transactionGuard) giveBack(conn *sql.Conn) {
	g.pause = commitPause
	if lastStatus(conn) == statusUnknown {
		g.pause = probePause
	}
	if !g.hasSingleConnection() && g.db.awaitsCommit.CompareAndSwap(false, true) {
		g.isPolling.Store(true)
	}
	g.idle = g.db.pool.Stats().Idle + 1
	_ = conn.Close()
	g.db.warnOpen.Do(func() {
		g.db.log().Warn("waiting for a transaction that the program has begun on a connection of the pool: "+
			"use BeginTx instead of a BEGIN statement, and give the store its own pool", "store", g.db.store)
	})
}

// end lets the operations go on that have stood back for this one. It is idempotent.
func (g *transactionGuard) end() {
	if g.isPolling.Swap(false) {
		g.db.awaitsCommit.Store(false)
	}
}

// transactionStart returns whether the transaction began with this very protocol message, and when it began.
const transactionStart = `SELECT transaction_timestamp() = statement_timestamp(), transaction_timestamp()::text`

// status reports whether c is in a transaction block. It asks the server only if the driver's status is unknown.
//
// A condition in the store's own statements can't replace this check. In the extended protocol, a statement consists of
// several messages, so its two timestamps differ in any case. Only a second statement shows whether the transaction lasts.
func (c connection) status(ctx context.Context) (transactionStatus, error) {
	if status := lastStatus(c.conn); status != statusUnknown {
		return status, nil
	}
	var starts [2]string
	for i := range starts {
		var isNew bool
		err := c.queryRow(ctx, transactionStart).Scan(&isNew, &starts[i])
		switch {
		case stateOf(err) == inFailedTransaction:
			return statusFailed, nil
		case err != nil:
			return statusUnknown, err
		case isNew:
			return statusIdle, nil
		}
	}
	if starts[0] != starts[1] {
		return statusIdle, nil
	}
	return statusOpen, nil
}
