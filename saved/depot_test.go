//go:build unix

package saved_test

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/lib/pq"

	"github.com/vatwork/vatwork"
	simulator "github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/pg"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/postgres"
)

var purses = Declare[walletapi.Wallet, walletapi.Funds]("purse")

// A purse runs a test's scripts as its methods. A reminder's name is that of its script.
type purse struct {
	walletapi.WalletServer
	walletapi.Funds
	depot *depot
}

type script = func(context.Context, *purse) error

func (p *purse) Run(ctx context.Context, name string) error {
	f, _ := p.depot.scripts.Load(name)
	return f.(script)(ctx, p)
}

func (p *purse) OnReminder(ctx context.Context, name string) error { return p.Run(ctx, name) }
func (p *purse) Read(context.Context) (walletapi.Funds, error)     { return p.Funds, nil }

func (p *purse) add(ctx context.Context, cents int64, more ...Change) error {
	p.Cents += cents
	return StartWrite(ctx, append(more, Recipe(p.Funds))...)
}

// A depot is a simulation whose node "host" serves purses from a file, the simulated database or a real PostgreSQL.
type depot struct {
	*testing.T
	sim   *nodetest.Simulation
	store string    // "file", "shared" or "postgres"
	pool  *sql.DB   // nil without PostgreSQL, like proxy
	proxy *pg.Proxy // in front of the server

	options ServeOptions // for the host's next start, like kinds
	kinds   []AnyKind

	scripts sync.Map // by name
	serial  atomic.Int64
	opens   atomic.Int64
	onOpen  atomic.Pointer[script]
}

// onStores calls f for each of the given stores, and for PostgreSQL. run starts a simulation on the store.
func onStores(t *testing.T, stores []string, f func(t *testing.T, run func(func(*depot)))) {
	for i, store := range append(stores, "postgres") {
		t.Run(store, func(t *testing.T) {
			if i > 0 {
				longtests.Extra(t)
			}
			var proxy *pg.Proxy
			var address string
			if store == "postgres" {
				longtests.Slow(t)
				proxy, address = newDatabase(t)
				simulator.AwaitRealIO(t)
			}
			f(t, func(body func(*depot)) {
				nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
					d := &depot{T: t, sim: sim, store: store, proxy: proxy}
					d.kinds = []AnyKind{Implement(purses, walletapi.WalletMethods, d.open)}
					if proxy != nil {
						d.pool = fixture.Must(sql.Open("postgres", address))
						d.pool.SetMaxIdleConns(17)
						t.Cleanup(func() { d.pool.Close() })
					}
					body(d)
				})
			})
		})
	}
}

// depotServer is shared by all depots, because creating a server takes longer than most of their tests.
var depotServer *pg.Server

// newDatabase returns a proxy for depotServer, and the address of an empty database behind that proxy.
func newDatabase(t *testing.T) (*pg.Proxy, string) {
	t.Helper()
	if depotServer == nil {
		server := pg.New(t)
		AfterTests = append(AfterTests, server.Remove)
		server.NoSync = true
		fixture.Check(t, server.Create())
		depotServer = server
	}
	admin := fixture.Must(sql.Open("postgres", depotServer.Address()))
	t.Cleanup(func() { admin.Close() })
	fixture.Must(admin.Exec("CREATE DATABASE depot"))
	t.Cleanup(func() { fixture.Must(admin.Exec("DROP DATABASE depot WITH (FORCE)")) })
	proxy := pg.NewProxy(t, depotServer)
	return proxy, proxy.Address() + " dbname=depot"
}

// atDepots runs f with a started host on each store.
func atDepots(t *testing.T, f func(*depot), stores ...string) {
	onStores(t, stores, func(_ *testing.T, run func(func(*depot))) {
		run(func(d *depot) {
			d.deploy()
			f(d)
		})
	})
}

var seedName = regexp.MustCompile(`seed=\d+`)

// database returns nil for the file.
func (d *depot) database(node *vatwork.Node) nodetest.Database {
	switch d.store {
	case "shared":
		return d.sim.Database(node)
	case "postgres": // Each renewal of the lease takes real time. Each seed has a store of its own.
		return postgres.New(d.pool, postgres.Options{Takeover: 10 * time.Second, AllowFsyncOff: true, Store: seedName.FindString(d.Name())})
	}
	return nil
}

func (d *depot) serve(ctx context.Context, node *vatwork.Node) error {
	o := d.options
	o.Shared = d.database(node)
	_, err := Serve(ctx, node, o, d.kinds...)
	return err
}

func (d *depot) deploy() { d.sim.Deploy("host", d.serve) }

func (d *depot) host() *vatwork.Node { return d.sim.Node("host") }

// openLinks opens the host's store of saved references. The caller must close it.
func (d *depot) openLinks(o Options, kinds ...AnyKind) *Store {
	d.Helper()
	o.Shared = d.database(d.host())
	store, err := Open(d.Context(), d.host(), o, kinds...)
	d.check(err)
	return store
}

func (d *depot) open(ctx context.Context, state walletapi.Funds) (walletapi.WalletServer, error) {
	d.opens.Add(1)
	p := &purse{Funds: state, depot: d}
	if f := d.onOpen.Load(); f != nil {
		return p, (*f)(ctx, p)
	}
	return p, nil
}

// script returns a new name for f.
func (d *depot) script(f script) string {
	name := fmt.Sprint("script", d.serial.Add(1))
	d.scripts.Store(name, f)
	return name
}

func (d *depot) at(key string) walletapi.Wallet { return purses.At(d.host(), key) }

func (d *depot) try(key string, f script) error { return d.at(key).Run(d.Context(), d.script(f)) }

func (d *depot) in(key string, f script) {
	d.Helper()
	d.check(d.try(key, f))
}

func (d *depot) check(err error) {
	d.Helper()
	fixture.Check(d.T, err)
}

// remind runs f as a reminder in a second, and returns its name.
func (d *depot) remind(key string, f script) string {
	d.Helper()
	name := d.script(f)
	d.in(key, func(ctx context.Context, p *purse) error {
		return p.add(ctx, 0, Reminder(name, Now(ctx).Add(time.Second)))
	})
	return name
}

// wantCents stores whatever a purse has in memory, and checks that.
func (d *depot) wantCents(key string, want int64) {
	d.Helper()
	d.in(key, func(ctx context.Context, p *purse) error {
		if p.Cents != want {
			d.Errorf("%s: the purse has %d cents, want %d", key, p.Cents, want)
		}
		return p.add(ctx, 0)
	})
}

// loseReplies lets the writes of the next 100 ms commit, and fail for the host.
func (d *depot) loseReplies() { d.breakWrites(nodetest.DatabaseLosesReplies, true) }

// refuseWrites makes the writes of the next 100 ms fail.
func (d *depot) refuseWrites() { d.breakWrites(nodetest.DatabaseDown, false) }

func (d *depot) breakWrites(fault nodetest.DatabaseFault, commits bool) {
	if d.proxy == nil {
		d.sim.BreakDatabase(fault)
		time.AfterFunc(100*time.Millisecond, d.sim.Heal)
		return
	}
	d.proxy.Handle(func(r *pg.Request) {
		if r.IsWrite() {
			if commits {
				r.Run()
			}
			r.Break()
		}
	})
	time.AfterFunc(100*time.Millisecond, func() { d.proxy.Handle(nil) })
}
