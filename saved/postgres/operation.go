package postgres

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/vatwork/vatwork/internal/base/syncutil/stack"
)

// An operation runs statements over one connection. It must be safe to repeat. It may also outlive its caller, who has stopped waiting: so it returns its
// results, does not write to the caller's variables, and holds no lock during a statement.
type operation[T any] = func(context.Context, connection) (T, error)

func withoutResult(f func(context.Context, connection) error) operation[struct{}] {
	return func(ctx context.Context, c connection) (struct{}, error) { return struct{}{}, f(ctx, c) }
}

// runOn runs an operation on the database, and waits for it until the timeout.
func runOn[T any](ctx context.Context, d *Database, timeout time.Duration, op operation[T]) (T, error) {
	return await(ctx, d, timeout, nil, func(ctx context.Context) (T, error) { return retrying(ctx, d, op) })
}

// do is like runOn, for an operation without a result and with the usual timeout.
func (d *Database) do(ctx context.Context, f func(context.Context, connection) error) error {
	_, err := runOn(ctx, d, d.timeout, withoutResult(f))
	return err
}

var errNoAnswer = errors.New("the server does not answer")

// await returns what f returns, or an error once ctx ends, lost is closed, or the server has not answered in time. Drivers may wait for
// minutes when a connection is lost, whatever their contexts say.
func await[T any](ctx context.Context, d *Database, timeout time.Duration, lost <-chan struct{}, f func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errNoAnswer)
	defer cancel()
	var value, none T
	var err error
	var wait acquisition
	probed := d.pool.probed.Load()
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		stack.Grow()
		value, err = f(context.WithValue(ctx, acquisitionKey{}, &wait))
	}()
	select {
	case <-answered:
		if ctx.Err() == nil {
			return value, err
		}
		// A server stops waiting for its standbys when it is canceled, and reports success.
	case <-ctx.Done():
	case <-lost:
		return none, errLost
	}
	cause := context.Cause(ctx)
	if errors.Is(cause, errNoAnswer) && wait.isWaiting.Load() {
		cause = d.pool.explainWait()
	}
	// A timeout normally starts probeIdle, which empties the pool while it pings. A caller that arrives then dials, and
	// can time out although the probe has returned a working connection. Such a caller skips probeIdle, because
	// another probe would empty the pool for the next caller, and so on: a livelock.
	hasMissedProbed := wait.isDialing.Load() && d.pool.probed.Load() > probed
	if errors.Is(cause, errNoAnswer) && !hasMissedProbed {
		d.pool.probeIdle(d.slotTakeover)
	}
	return none, cause
}

// retrying runs an operation until it no longer conflicts with other transactions. If it fails because of its connection, it runs again with another
// one, at most once for each connection that was idle at first: the pool may have several from before a failover.
func retrying[T any](ctx context.Context, d *Database, op operation[T]) (T, error) {
	for stale := d.pool.Stats().Idle; ; {
		value, isConnected, err := once(ctx, d, op)
		switch {
		case isAnswer(err):
			return value, err
		case !isConnected:
			return value, explain(err)
		case ctx.Err() == nil && isConflict(err):
			continue
		case ctx.Err() == nil && isOfConnection(err) && stale > 0:
			stale--
		default:
			return value, explain(err)
		}
	}
}

// once runs an operation with a connection of the pool, and closes the connection if it fails. Otherwise the pool would keep the connection, which
// may never work again: after a failover its server can be a read-only replica, and other users of the pool can leave settings behind.
func once[T any](ctx context.Context, d *Database, op operation[T]) (value T, isConnected bool, err error) {
	guard := d.guardOperation()
	defer guard.end()
	for {
		conn, err := guard.acquire(ctx)
		if err != nil {
			return value, false, err
		}
		var hasFailed bool
		isInterrupted := d.pool.interruptible(ctx, conn, func(ctx context.Context) {
			c := connection{conn, d.pool.isLibPQ}
			if err = guard.check(ctx, c); err == nil {
				value, err = op(ctx, c)
			}
			hasFailed = !isAnswer(err) && !isConflict(err) && err != errProgramsTransaction
			if hasFailed && !isBroken(err) && lastStatus(conn) == statusUnknown {
				// The driver may hide a pgxpool from discard. That pool closes connections that come back in a transaction.
				_ = c.exec(ctx, `BEGIN`)
			}
		})
		switch {
		case err == errProgramsTransaction && (!isInterrupted || lastStatus(conn) == statusOpen): // That needed no statement.
			guard.giveBack(conn)
			continue
		case isInterrupted || hasFailed:
			discard(conn)
		default:
			d.pool.release(conn)
		}
		return value, true, err
	}
}

// isAnswer reports whether an operation has succeeded, or has only found that a row is not as it expected.
func isAnswer(err error) bool {
	return err == nil || errors.Is(err, errLost) || errors.Is(err, sql.ErrNoRows)
}
