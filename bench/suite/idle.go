package suite

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"time"

	"github.com/lib/pq"

	"github.com/vatwork/vatwork/bench/systems"
)

// setUpIdle compares writes and fan-outs to durable objects with the same work on a table. Each round reaches every account
// once.
func setUpIdle(ctx context.Context, s *benchRun) {
	database := s.startPostgres()
	if database == nil {
		return
	}
	n := max(s.cfg.Many/20, 1)
	active, idle := s.newBank(ctx, database.Address(), keyHosts, 0), s.newBank(ctx, database.Address(), keyHosts, time.Second)
	table := s.newLedger(ctx, database.Address(), n)
	check(errors.Join(active.writeAll(ctx, n), idle.writeAll(ctx, n)))
	add := func(what, system string, prepare func(context.Context) error, work func(context.Context, int) error) {
		row := Row{System: system, Transport: "tcp", Case: what, Mode: "once each", Processes: 1}
		s.add(subject{row: row, per: n, whole: func(ctx context.Context) (round, error) {
			if err := prepare(ctx); err != nil {
				return round{}, err
			}
			return measureOnce(func() (usage, error) { return usageWith(database) }, func() error { return work(ctx, n) })
		}})
	}
	activate := func(ctx context.Context) error { return active.writeAll(ctx, n) }
	ready := func(context.Context) error { return nil }
	const write, fanOut = "a write to each object", "a message to each object"
	add(write, "active objects", activate, active.writeAll)
	add(write, "idle objects", idle.awaitIdle, idle.writeAll)
	add(write, "SQL", ready, table.writeAll)
	add(fanOut, "active objects", activate, active.fanOut)
	add(fanOut, "idle objects", idle.awaitIdle, idle.fanOut)
	add(fanOut, "SQL", ready, table.fanOut)
}

// measureOnce returns a round in which work is the only operation.
func measureOnce(used func() (usage, error), work func() error) (round, error) {
	before, errBefore := used()
	began := time.Now()
	err := work()
	took := time.Since(began)
	after, errAfter := used()
	return round{Usage: after.minus(before), Wall: took, Latencies: []time.Duration{took}}, errors.Join(errBefore, err, errAfter)
}

func (b *bank) writeAll(ctx context.Context, n int) error {
	_, err := systems.Repeat(n, bankCallers, func(i int) (bool, error) { return true, b.account(i, i).Refund(ctx, 1) })
	return err
}

// fanOut sends n messages in one write, and returns when all have taken effect.
func (b *bank) fanOut(ctx context.Context, n int) error {
	err := b.account(0, n).Run(ctx, strconv.Itoa(n))
	for i := 0; i < n && err == nil; i++ {
		err = b.awaitCredit(ctx, 1)
	}
	return err
}

// awaitIdle waits until no account is in memory.
func (b *bank) awaitIdle(ctx context.Context) error {
	for b.active.Load() > 0 && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	return ctx.Err()
}

// A ledger is a table of accounts.
type ledger struct {
	pool *sql.DB
	add  *sql.Stmt
}

func (s *benchRun) newLedger(ctx context.Context, database string, n int) ledger {
	pool := keep(s, must(sql.Open("postgres", database)))
	pool.SetMaxOpenConns(16)
	pool.SetMaxIdleConns(16)
	must(pool.ExecContext(ctx, `CREATE TABLE ledger (id int PRIMARY KEY, cents bigint)`))
	must(pool.ExecContext(ctx, `INSERT INTO ledger SELECT generate_series(0, $1 - 1), 0`, n))
	return ledger{pool, must(pool.PrepareContext(ctx, `UPDATE ledger SET cents = cents + 1 WHERE id = $1`))}
}

func (l ledger) writeAll(_ context.Context, n int) error {
	_, err := systems.Repeat(n, bankCallers, func(i int) (sql.Result, error) { return l.add.Exec(i) })
	return err
}

// fanOut reads n accounts, computes their balances as a method would, and writes them back. It needs no outbox, because it
// is one transaction.
func (l ledger) fanOut(ctx context.Context, n int) error {
	tx, err := l.pool.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	var ids, cents pq.Int64Array
	err = tx.QueryRow(`SELECT array_agg(id), array_agg(cents) FROM (SELECT * FROM ledger WHERE id < $1 FOR UPDATE) locked`, n).Scan(&ids, &cents)
	for i := range cents {
		cents[i]++
	}
	if err == nil {
		_, err = tx.Exec(`UPDATE ledger SET cents = v.cents FROM unnest($1::int[], $2::bigint[]) v(id, cents) WHERE ledger.id = v.id`, ids, cents)
	}
	if err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return tx.Commit()
}
