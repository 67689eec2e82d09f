package postgres

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/vatwork/vatwork/internal/osutil/clock"
)

var errAlwaysInTransaction error = permanent{errors.New("the driver runs all statements in a transaction, " +
	"where writes wouldn't be committed: give the store a pool in autocommit mode")}

// leaveTransaction rolls back a transaction that the program has left open on a connection of the pool. It must precede
// every use of a connection: in such a transaction, writes succeed without a commit, and reads can see an old snapshot.
// Nobody can rely on finishing the transaction, because the pool gives its connection to any caller. A pool of one connection
// is the exception: see acquire.
func (d *Database) leaveTransaction(ctx context.Context, c connection) error {
	isOpen, err := c.isInTransaction(ctx)
	if err != nil || !isOpen {
		return err
	}
	d.log().Warn("rolling back a transaction that the program left open in the connection pool: "+
		"use BeginTx instead of a BEGIN statement, and give the store its own pool", "store", d.store)
	if err := c.exec(ctx, `ROLLBACK`); err != nil {
		return err
	}
	isOpen, err = c.isInTransaction(ctx)
	if isOpen {
		return errAlwaysInTransaction
	}
	return err
}

// commitPause is the time between two checks of whether the program has finished its transaction.
const commitPause = 5 * time.Millisecond

// acquire is like connector.acquire. But if the pool has a single connection, the program can rely on getting that back between its
// BEGIN and COMMIT statements, and a rollback would commit only the later part. So this waits for the transaction, as for BeginTx.
// It doesn't wait for one that has failed, because a script stops at its error, and nobody may ever end that.
func (d *Database) acquire(ctx context.Context) (*sql.Conn, error) {
	for {
		conn, err := d.pool.acquire(ctx)
		if err != nil || d.pool.Stats().MaxOpenConnections != 1 || lastStatus(conn) != statusOpen {
			return conn, err
		}
		_ = conn.Close()
		d.warnOpen.Do(func() {
			d.log().Warn("waiting for a transaction that the program left open on the pool's only connection: "+
				"use BeginTx instead of a BEGIN statement, and give the store its own pool", "store", d.store)
		})
		if !clock.Sleep(ctx, commitPause) {
			return nil, context.Cause(ctx)
		}
	}
}

// transactionStart returns whether the transaction began with this very protocol message, and when it began.
const transactionStart = `SELECT transaction_timestamp() = statement_timestamp(), transaction_timestamp()::text`

// isInTransaction reports whether c is in a transaction block. It asks the server only if the driver's status is unknown.
//
// A condition in the store's own statements can't replace this check. In the extended protocol, a statement consists of
// several messages, so its two timestamps differ in any case. Only a second statement shows whether the transaction lasts.
func (c connection) isInTransaction(ctx context.Context) (bool, error) {
	if status := lastStatus(c.conn); status != statusUnknown {
		return status != statusIdle, nil
	}
	var starts [2]string
	for i := range starts {
		var isNew bool
		err := c.queryRow(ctx, transactionStart).Scan(&isNew, &starts[i])
		if stateOf(err) == inFailedTransaction {
			return true, nil
		}
		if err != nil || isNew {
			return false, err
		}
	}
	return starts[0] == starts[1], nil
}
