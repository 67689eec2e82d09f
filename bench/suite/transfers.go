package suite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/vatwork/vatwork/saved"
)

const (
	bankAccounts = 1000
	bankCallers  = 64
)

// A transferFunc moves money, and returns when both balances are on disk.
type transferFunc func(ctx context.Context, caller, from, to int) error

// setUpTransfers compares saved.Send with SQL transactions. Like the program that uses SQL, callers run in the processes
// that are connected to the database.
func setUpTransfers(ctx context.Context, s *benchRun) {
	database := s.startPostgres()
	if database == nil {
		return
	}
	one, three := s.newBank(ctx, database.Address(), 1, saved.ServeOptions{}), s.newBank(ctx, database.Address(), keyHosts, saved.ServeOptions{})
	one.activate(ctx)
	three.activate(ctx)
	transaction, statement := s.transfersInSQL(ctx, database.Address())
	for _, load := range []struct {
		what      string
		receivers int
	}{{"accounts chosen evenly", bankAccounts}, {"to one hot account", 1}} {
		add := func(system string, transfer transferFunc) {
			op := func(ctx context.Context, caller int) error {
				to := rand.IntN(load.receivers)
				return transfer(ctx, caller, (to+1+rand.IntN(bankAccounts-1))%bankAccounts, to)
			}
			s.addCallers(subject{row: Row{System: system, Transport: "tcp", Case: load.what, Processes: 1}, usage: ownUsage, opOf: op}, bankCallers)
		}
		add("Send, 1 node", one.transfer)
		add("Send, 3 nodes", three.transfer)
		add("SQL transaction", transaction)
		add("SQL statement", statement)
	}
	for _, n := range []int{max(s.cfg.Many/10, 1), s.cfg.Many} {
		row := Row{System: fmt.Sprint(n, " messages"), Transport: "tcp", Case: "a backlog drains", Mode: "cold", Processes: 1}
		s.add(subject{row: row, whole: func(ctx context.Context) (round, error) { return three.drain(ctx, n) }})
	}
}

// transfersInSQL returns a transaction of two prepared updates, and a single prepared statement. Both lock rows in order.
func (s *benchRun) transfersInSQL(ctx context.Context, database string) (transaction, statement transferFunc) {
	pool := keep(s, must(sql.Open("postgres", database)))
	pool.SetMaxOpenConns(16)
	pool.SetMaxIdleConns(16)
	must(pool.ExecContext(ctx, `CREATE TABLE accounts (id int PRIMARY KEY, cents bigint)`))
	must(pool.ExecContext(ctx, `INSERT INTO accounts SELECT generate_series(0, $1 - 1), 0`, bankAccounts))
	const update = `UPDATE accounts SET cents = cents + CASE id WHEN $1 THEN 1 ELSE -1 END WHERE id `
	single := must(pool.PrepareContext(ctx, update+`= $2`))
	both := must(pool.PrepareContext(ctx, update+`IN (SELECT id FROM accounts WHERE id IN ($1, $2) ORDER BY id DESC FOR UPDATE)`))
	transaction = func(_ context.Context, _, from, to int) error {
		tx, err := pool.Begin()
		if err != nil {
			return err
		}
		for _, id := range []int{max(from, to), min(from, to)} { // The hot account is locked last.
			if _, err := tx.Stmt(single).Exec(to, id); err != nil {
				return errors.Join(err, tx.Rollback())
			}
		}
		return tx.Commit()
	}
	return transaction, func(_ context.Context, _, from, to int) error { _, err := both.Exec(to, from); return err }
}
