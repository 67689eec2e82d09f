//go:build unix

package postgres

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/lib/pq"

	"github.com/vatwork/vatwork/saved"
)

// A tracer wraps a driver and its connections, and counts their statements. It doesn't forward ResetSession, in which
// pgx refuses a connection with an open transaction.
type tracer struct {
	wrapped
	isOpaque   bool // hides the connections from unwrap, like an unknown driver
	statements atomic.Int64
	before     func(driver.ExecerContext) // if set, precedes each statement
}

func trace(c driver.Connector) *tracer { return &tracer{wrapped: wrapped{c}} }
func hide(c driver.Connector) *tracer  { return &tracer{wrapped: wrapped{c}, isOpaque: true} }

func (tr *tracer) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := tr.wrapped.Connect(ctx)
	if err != nil {
		return nil, err
	}
	c := &tracedConn{tracer: tr, get: func() driver.Conn { return inner }}
	if !tr.isOpaque {
		c.inner = inner
	}
	return c, nil
}

type tracedConn struct {
	tracer *tracer
	inner  driver.Conn
	get    func() driver.Conn
}

func (c *tracedConn) Prepare(string) (driver.Stmt, error) { return nil, errors.ErrUnsupported }
func (c *tracedConn) Begin() (driver.Tx, error)           { return nil, errors.ErrUnsupported }
func (c *tracedConn) Close() error                        { return c.get().Close() }

func (c *tracedConn) use() driver.Conn {
	c.tracer.statements.Add(1)
	if c.tracer.before != nil {
		c.tracer.before(c.get().(driver.ExecerContext))
	}
	return c.get()
}

func (c *tracedConn) QueryContext(ctx context.Context, s string, args []driver.NamedValue) (driver.Rows, error) {
	return c.use().(driver.QueryerContext).QueryContext(ctx, s, args)
}

func (c *tracedConn) ExecContext(ctx context.Context, s string, args []driver.NamedValue) (driver.Result, error) {
	return c.use().(driver.ExecerContext).ExecContext(ctx, s, args)
}

func withLibPQ(t *testing.T, address string) driver.Connector {
	t.Helper()
	c, err := pq.NewConnector(address)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func withPgx(t *testing.T, address string) driver.Connector {
	t.Helper()
	config, err := pgx.ParseConfig(address)
	if err != nil {
		t.Fatal(err)
	}
	return stdlib.GetConnector(*config)
}

func openPgxpool(t *testing.T, address string) *pgxpool.Pool {
	t.Helper()
	pool, err := pgxpool.New(context.Background(), address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pool.Close)
	return pool
}

func poolOf(t *testing.T, c driver.Connector) *sql.DB {
	pool := sql.OpenDB(c)
	t.Cleanup(func() { pool.Close() })
	return pool
}

// TestOneStatementPerWrite fails if a new version of a driver needs a change to statusFields.
func TestOneStatementPerWrite(t *testing.T) {
	_, address := connect(t)
	for name, c := range map[string]*tracer{
		"pq":            trace(withLibPQ(t, address)),
		"pgx":           trace(withPgx(t, address)),
		"wrapped twice": trace(trace(withLibPQ(t, address))),
	} {
		h := hold(t, New(poolOf(t, c), Options{Store: t.Name() + name, Takeover: time.Hour}), "a")
		c.statements.Store(0)
		err := h.Set(t.Context(), saved.Entry{Key: "x", Value: []byte("1")})
		if n := c.statements.Load(); err != nil || n != 1 {
			t.Errorf("%s: Set() = %v after %d statements, want one", name, err, n)
		}
	}
}

// TestReadOnlyPgxpool makes the connection of a pgxpool read-only. The store replaces it, and keeps a working one.
func TestReadOnlyPgxpool(t *testing.T) {
	_, address := connect(t)
	for name, wrap := range map[string]func(driver.Connector) *tracer{"direct": nil, "wrapped": trace, "opaque": hide} {
		t.Run(name, func(t *testing.T) {
			inner := openPgxpool(t, address+" pool_max_conns=1")
			c := stdlib.GetPoolConnector(inner)
			if wrap != nil {
				c = wrap(c)
			}
			pool := poolOf(t, c)
			pool.SetMaxIdleConns(0) // as OpenDBFromPool does
			h := hold(t, New(pool, Options{Store: t.Name(), Takeover: time.Hour}), "a")
			before := inner.Stat().NewConnsCount()
			run(t, pool, `SET default_transaction_read_only = on`)
			for i := range 3 {
				if err := h.Set(t.Context(), saved.Entry{Key: "x", Value: []byte("1")}); err != nil && i > 0 {
					t.Fatalf("the store stays read-only: %v", err)
				}
			}
			if n := inner.Stat().NewConnsCount() - before; n != 1 {
				t.Errorf("the pool has opened %d more connections, want 1", n)
			}
		})
	}
}

// TestExhaustedPgxpool lets the program hold all connections of a pgxpool, whose limit database/sql doesn't know.
func TestExhaustedPgxpool(t *testing.T) {
	_, address := connect(t)
	inner := openPgxpool(t, address+" pool_max_conns=1")
	taken, err := inner.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Release()
	d := New(poolOf(t, stdlib.GetPoolConnector(inner)), Options{Takeover: 50 * time.Millisecond})
	for range 100 { // On a busy machine, the time can be up before the operation asks for a connection.
		if _, err = d.readClaim(t.Context()); err != nil && strings.Contains(err.Error(), "pgxpool) is exhausted") {
			return
		}
	}
	t.Errorf("readClaim() = %v, want an error that names the pool", err)
}
