package postgres

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// A connection is a connection of the pool. Its methods run statements like those of sql.Conn. A slice of arguments becomes one in JSON.
type connection struct {
	conn *sql.Conn
	*Database
}

func (c connection) bind(statement string, args []any) (string, []any) {
	for i, arg := range args {
		switch list := arg.(type) {
		case [][2]any, []part:
			text, _ := json.Marshal(list) // It never fails for such types.
			args[i] = string(text)
		}
	}
	if !c.isInline {
		return statement, args
	}
	return inline(statement, args), nil
}

func (c connection) queryRow(ctx context.Context, statement string, args ...any) *sql.Row {
	statement, args = c.bind(statement, args)
	return c.conn.QueryRowContext(ctx, statement, args...)
}

// query calls read for each row.
func (c connection) query(ctx context.Context, read func(*sql.Rows) error, statement string, args ...any) error {
	statement, args = c.bind(statement, args)
	rows, err := c.conn.QueryContext(ctx, statement, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := read(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}

// change returns errLost if the statement changes no row.
func (c connection) change(ctx context.Context, statement string, args ...any) error {
	statement, args = c.bind(statement, args)
	result, err := c.conn.ExecContext(ctx, statement, args...)
	if err != nil {
		return err
	}
	if n, err := result.RowsAffected(); err != nil || n > 0 {
		return err
	}
	return errLost
}

// mayChange is like change, and returns nil if the statement changes no row.
func (c connection) mayChange(ctx context.Context, statement string, args ...any) error {
	if err := c.change(ctx, statement, args...); err != errLost {
		return err
	}
	return nil
}

// once calls f with a connection of the pool, and closes the connection if f fails. Otherwise the pool would keep the connection, which
// may never work again: after a failover its server can be a read-only replica, and other users of the pool can leave settings or a failed
// transaction behind.
func once[T any](ctx context.Context, d *Database, f func(context.Context, connection) (T, error)) (value T, isConnected bool, err error) {
	conn, err := d.pool.Conn(ctx)
	if err != nil {
		return value, false, err
	}
	defer conn.Close()
	value, err = f(ctx, connection{conn, d})
	if err != nil && err != errLost && !errors.Is(err, sql.ErrNoRows) && !isConflict(err) {
		_ = conn.Raw(func(any) error { return driver.ErrBadConn }) // That makes the pool close it.
	}
	return value, true, err
}

// withConnection is like once. If f fails because of the connection, it runs again with another one: the pool may have more of them from before the
// failover.
//
// Retries are nested, and [await] ends all but the first kind after Options.Takeover or earlier. From the outside in:
//   - [Database.begin] repeats everything below for Options.Takeover, after errors that can pass. Its last attempt may take as long again.
//   - withConnection repeats f, at most once for each connection that was idle when it began. Conflicts between transactions don't count.
//   - [held.inEpoch] repeats a single statement over the same connection, if this holder has taken a new epoch meanwhile.
func withConnection[T any](ctx context.Context, d *Database, f func(context.Context, connection) (T, error)) (T, error) {
	for old := d.pool.Stats().Idle; ; {
		value, isConnected, err := once(ctx, d, f)
		switch {
		case !isConnected, err == nil, err == errLost, errors.Is(err, sql.ErrNoRows):
			return value, err
		case ctx.Err() == nil && isConflict(err):
		case ctx.Err() == nil && isOfConnection(err) && old > 0:
			old--
		default:
			return value, explain(err)
		}
	}
}

var errNoAnswer = errors.New("the server does not answer")

// await returns what f returns, or an error once ctx ends, lost is closed, or the server has not answered for patience. Drivers may wait for
// minutes when a connection is lost, whatever their contexts say.
func await[T any](ctx context.Context, patience time.Duration, lost <-chan struct{}, f func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, errNoAnswer)
	defer cancel()
	var value, none T
	var err error
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		value, err = f(ctx)
	}()
	select {
	case <-answered:
		return value, err
	case <-ctx.Done():
		return none, context.Cause(ctx)
	case <-lost:
		return none, errLost
	}
}

// awaitQuery is like await, with a connection.
func awaitQuery[T any](ctx context.Context, d *Database, patience time.Duration, f func(context.Context, connection) (T, error)) (T, error) {
	return await(ctx, patience, nil, func(ctx context.Context) (T, error) { return withConnection(ctx, d, f) })
}

// needsInline reports whether the driver of a pool sends a statement and its arguments in two steps, as lib/pq does. PgBouncer may give each
// step to a different server connection, which then has no statement, or the statement of another client.
func needsInline(pool *sql.DB) bool {
	return reflect.Indirect(reflect.ValueOf(pool.Driver())).Type().PkgPath() == "github.com/lib/pq"
}

var placeholder = regexp.MustCompile(`\$[0-9]+`)

// inline puts the arguments into a statement, so that drivers send it in one step.
func inline(statement string, args []any) string {
	return placeholder.ReplaceAllStringFunc(statement, func(p string) string {
		i, err := strconv.Atoi(p[1:])
		if err != nil || i < 1 || i > len(args) {
			panic("saved: PostgreSQL: a statement has no argument " + p)
		}
		return literal(args[i-1])
	})
}

func literal(arg any) string {
	switch x := arg.(type) {
	case int:
		return strconv.Itoa(x) + "::bigint"
	case int64:
		return strconv.FormatInt(x, 10) + "::bigint"
	case []byte:
		return "decode('" + hex.EncodeToString(x) + "', 'hex')"
	case string:
		if strings.ContainsAny(x, "'\\\x00") { // Their meaning in a literal depends on the settings of the server.
			return "convert_from(" + literal([]byte(x)) + ", 'UTF8')"
		}
		return "'" + x + "'::text"
	}
	panic(fmt.Sprintf("saved: PostgreSQL: an argument of type %T", arg))
}
