package suite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/bench/systems"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/postgres"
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
	one, three := s.newBank(ctx, database.Address(), 1), s.newBank(ctx, database.Address(), keyHosts)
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

// A bank is a cluster that serves accounts. Each caller always transfers its own number as the amount.
type bank struct {
	kind     string
	nodes    []*vatwork.Node
	credited [bankCallers]chan struct{} // by amount
	closed   sync.RWMutex               // locked while a backlog builds up
}

func (s *benchRun) newBank(ctx context.Context, database string, hosts int) *bank {
	store := fmt.Sprint("bank", hosts)
	b := &bank{kind: store}
	for i := range b.credited {
		b.credited[i] = make(chan struct{}, s.cfg.Many+bankAccounts)
	}
	var join []string
	for i := range hosts {
		pool := keep(s, must(sql.Open("postgres", database)))
		pool.SetMaxIdleConns(17) // as many as it uses at a time
		node := s.node(ctx, fmt.Sprint(store, "-", i), join...)
		b.nodes, join = append(b.nodes, node), []string{node.Member().GossipAddr()}
		open := func(_ context.Context, f walletapi.Funds) (walletapi.WalletServer, error) {
			return &bankAccount{Funds: f, bank: b, node: node}, nil
		}
		shared := postgres.New(pool, postgres.Options{Store: store, Takeover: 10 * time.Second, Logger: quiet})
		keep(s, must(saved.Serve(ctx, node, saved.ServeOptions{Shared: shared, Logger: quiet}, saved.KindOf(store, walletapi.WalletMethods, open))))
		s.atEnd(node.Close) // before its service
		for isEven := false; !isEven; time.Sleep(10 * time.Millisecond) {
			const query = `SELECT count(*) = $2 FROM (SELECT FROM vatwork_stores WHERE starts_with(store, $1) AND holder <> ''
				GROUP BY holder HAVING count(*) >= $3) owners`
			check(pool.QueryRowContext(ctx, query, store+"#", i+1, saved.Slots/(i+1)).Scan(&isEven))
		}
	}
	must(systems.Repeat(hosts*bankAccounts, bankCallers, func(i int) (bool, error) { // activates all accounts
		return true, b.transfer(ctx, i/bankAccounts, i%bankAccounts, (i+1)%bankAccounts)
	}))
	return b
}

func (b *bank) pay(ctx context.Context, caller, from, to int) error {
	return saved.At[walletapi.Wallet](b.nodes[caller%len(b.nodes)], b.kind, strconv.Itoa(from)).Pay(ctx, strconv.Itoa(to), int64(caller))
}

func (b *bank) awaitCredit(ctx context.Context, caller int) error {
	select {
	case <-b.credited[caller]:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (b *bank) transfer(ctx context.Context, caller, from, to int) error {
	if err := b.pay(ctx, caller, from, to); err != nil {
		return err
	}
	return b.awaitCredit(ctx, caller)
}

// drain blocks ten accounts while the others send them n messages, and measures the time until all have taken effect.
func (b *bank) drain(ctx context.Context, n int) (round, error) {
	b.closed.Lock()
	_, err := systems.Repeat(n, 4*bankCallers, func(i int) (bool, error) { return true, b.pay(ctx, 0, 10+i%(bankAccounts-10), i%10) })
	began := time.Now()
	b.closed.Unlock()
	for i := 0; i < n && err == nil; i++ {
		err = b.awaitCredit(ctx, 0)
	}
	took := time.Since(began)
	return round{Wall: took, Latencies: []time.Duration{took}}, err
}

type bankAccount struct {
	walletapi.WalletServer // The other methods are not called.
	walletapi.Funds
	bank *bank
	node *vatwork.Node
}

func (a *bankAccount) Pay(ctx context.Context, key string, cents int64) error {
	a.Cents -= cents
	to := saved.At[walletapi.Wallet](a.node, a.bank.kind, key)
	return saved.StartWrite(ctx, saved.Recipe(a.Funds), saved.Send(func(ctx context.Context) error { return to.Credit(ctx, "", cents, 0) }))
}

func (a *bankAccount) Credit(ctx context.Context, _ string, cents, _ int64) error {
	a.bank.closed.RLock()
	defer a.bank.closed.RUnlock()
	a.Cents += cents
	context.AfterFunc(ctx, func() { a.bank.credited[cents] <- struct{}{} }) // A method's context ends after its commit.
	return saved.StartWrite(ctx, saved.Recipe(a.Funds))
}
