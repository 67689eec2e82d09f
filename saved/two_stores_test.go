//go:build unix

package saved_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/node/owners"
	"github.com/vatwork/vatwork/internal/sim/memdb"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/pg"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/postgres"
	"github.com/vatwork/vatwork/vat"
)

const twoStores = `the kind "purse" has two stores`

func (d *depot) serveFrom(node *vatwork.Node, store SlotDatabase, more ...AnyKind) error {
	_, err := Serve(d.Context(), node, ServeOptions{Shared: store}, append(more, d.kinds...)...)
	return err
}

func (d *depot) deposit(at *vatwork.Node, cents int64) {
	d.Helper()
	d.check(purses.At(at, "ada").Run(d.Context(), d.script(func(ctx context.Context, p *purse) error { return p.add(ctx, cents) })))
}

func (d *depot) wantBalance(w walletapi.Wallet, want int64) {
	d.Helper()
	ctx, cancel := context.WithTimeout(d.Context(), time.Minute)
	defer cancel()
	if funds, err := w.Read(ctx); funds.Cents != want || err != nil {
		d.Errorf("Read() = %d cents, %v, want %d", funds.Cents, err, want)
	}
}

// wantTwoStores expects that calls, keys and feeds fail at each node.
func (d *depot) wantTwoStores(nodes ...*vatwork.Node) {
	d.Helper()
	ctx, cancel := context.WithTimeout(d.Context(), time.Minute)
	defer cancel()
	for _, node := range nodes {
		_, err := purses.At(node, "ada").Read(ctx)
		if fixture.WantError(d.T, err, twoStores); !errors.Is(err, vat.NotRun) {
			d.Errorf("%v lacks NotRun", err)
		}
		for _, err = range Keys(ctx, node, purses.Name()) {
			break
		}
		fixture.WantError(d.T, err, twoStores)
		_, err = Latest(ctx, node, purses.Name(), "")
		fixture.WantError(d.T, err, twoStores)
	}
}

func (d *depot) forgetOwner(at *vatwork.Node) error {
	_, _, err := owners.Of(at.Vat()).Forget(d.Context(), purses.Name())
	time.Sleep(2 * time.Second)
	return err
}

// unite ends partitions, and starts a node that joins all others, so that separate clusters meet.
func (d *depot) unite() {
	d.sim.Heal()
	d.sim.Start("bridge")
	time.Sleep(time.Minute)
}

// anotherDatabase returns a new database for a node.
func anotherDatabase(node *vatwork.Node) SlotDatabase {
	return memdb.New(1).Connect(node.Name(), func() bool { return false })
}

// TestServeRefusesSecondStore also shows that the first store's callers notice nothing.
func TestServeRefusesSecondStore(t *testing.T) {
	fileDepot(t, func(d *depot) {
		first, stray := d.sim.Start("first"), d.sim.Start("stray")
		d.check(d.serveFrom(first, d.sim.Database(first)))
		d.deposit(first, 100)
		err := d.serveFrom(stray, anotherDatabase(stray))
		fixture.WantError(d.T, err, "node stray has a shared database, and node first has")
		d.wantBalance(purses.At(stray, "ada"), 100)
		d.check(d.serveFrom(stray, d.sim.Database(stray)))
		d.wantBalance(purses.At(stray, "ada"), 100)
	})
}

// TestServeWithTwoStoresAtOnce expects that at most one succeeds, although neither finds a holder at first.
func TestServeWithTwoStoresAtOnce(t *testing.T) {
	fileDepot(t, func(d *depot) {
		var errs [2]error
		var serving sync.WaitGroup
		for i, node := range []*vatwork.Node{d.sim.Start("one"), d.sim.Start("two")} {
			serving.Go(func() { errs[i] = d.serveFrom(node, anotherDatabase(node)) })
		}
		serving.Wait()
		fixture.WantError(d.T, errors.Join(errs[:]...), "would have two stores")
	})
}

// TestTwoStoresMeet fails only the kind that has two stores, and only until the stray node has stopped. Messages and
// reminders wait for that.
func TestTwoStoresMeet(t *testing.T) {
	fileDepot(t, func(d *depot) {
		bystanders := Declare[walletapi.Wallet, walletapi.Funds]("bystander")
		one, two, caller := d.sim.Start("one"), d.sim.Start("two"), d.sim.Start("caller")
		for _, node := range []*vatwork.Node{one, two} {
			d.check(d.serveFrom(node, d.sim.Database(node), Implement(bystanders, walletapi.WalletMethods, d.open)))
		}
		d.deposit(caller, 100)
		held := purses.At(caller, "ada")
		d.wantBalance(held, 100)
		fee := d.script(func(ctx context.Context, p *purse) error { return p.add(ctx, 3) })
		d.check(held.Run(d.Context(), d.script(func(ctx context.Context, p *purse) error {
			return p.add(ctx, 0, Reminder(fee, Now(ctx).Add(30*time.Second)))
		})))
		stray := d.sim.Start("stray", joining())
		d.check(d.serveFrom(stray, anotherDatabase(stray)))
		d.deposit(stray, 5)

		d.unite()
		d.wantTwoStores(one, two, caller, stray)
		_, err := held.Read(d.Context())
		fixture.WantError(d.T, err, twoStores)
		d.check(bystanders.At(caller, "ada").Run(d.Context(), d.script(func(ctx context.Context, p *purse) error {
			credit := d.script(func(ctx context.Context, p *purse) error { return p.add(ctx, 20) })
			return p.add(ctx, 0, Send(func(ctx context.Context) error { return purses.At(Node(ctx), "ada").Run(ctx, credit) }))
		})))
		time.Sleep(10 * time.Second)

		d.check(stray.Close())
		time.Sleep(time.Minute)
		d.wantBalance(held, 123)
	})
}

// TestOneStoreIsNoConflict removes nodes from their store's members in all the ways that don't make it another store.
func TestOneStoreIsNoConflict(t *testing.T) {
	fileDepot(t, func(d *depot) {
		d.store = "shared"
		for _, name := range []string{"host", "b", "c"} {
			d.sim.Deploy(name, d.serve)
		}
		d.deposit(d.host(), 100)
		ctx, cancel := context.WithCancel(d.Context())
		var reading sync.WaitGroup
		reading.Go(func() {
			for ada := purses.At(d.host(), "ada"); ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				if _, err := ada.Read(ctx); err != nil && strings.Contains(err.Error(), "two stores") {
					d.Error(err)
					return
				}
			}
		})
		for _, nodes := range [][]string{{"b"}, {"host", "c"}, nil} {
			for _, fault := range []nodetest.DatabaseFault{nodetest.DatabaseDown, nodetest.DatabaseHangs} {
				d.sim.BreakDatabase(fault, nodes...)
				time.Sleep(5 * time.Second)
				d.sim.Heal()
				d.sim.Restart("b")
			}
		}
		cancel()
		reading.Wait()
		d.wantBalance(purses.At(d.host(), "ada"), 100)
	})
}

// TestTwoPostgresStores has a mistyped store, and a copy of the database that still lists the running node. A restore is no other store.
func TestTwoPostgresStores(t *testing.T) {
	longtests.Slow(t)
	server := pg.New(t)
	t.Cleanup(server.Remove)
	server.NoSync = true
	fixture.Check(t, server.Create())
	open := func(name string) *sql.DB {
		pool := fixture.Must(sql.Open("postgres", server.Address()+" dbname="+name))
		t.Cleanup(func() { pool.Close() })
		return pool
	}
	admin, live, duplicate := open("postgres"), open("live"), open("duplicate")
	fixture.Must(admin.Exec("CREATE DATABASE live"))
	fixture.Must(admin.Exec("CREATE DATABASE duplicate"))
	d, nodes := &depot{T: t}, nodetest.New(t)
	d.kinds = []AnyKind{Implement(purses, walletapi.WalletMethods, d.open)}
	serve := func(node *vatwork.Node, pool *sql.DB, store string) error {
		return d.serveFrom(node, postgres.New(pool, postgres.Options{Store: store, Takeover: 10 * time.Second, AllowFsyncOff: true}))
	}
	one, two := nodes.Start("one"), nodes.Start("two")
	d.check(serve(one, live, "purses"))
	d.deposit(one, 100)
	err := serve(two, live, "pruses")
	fixture.WantError(t, err, `node two has the PostgreSQL store "pruses" (live.public at`)
	fixture.WantError(t, err, `node one has the PostgreSQL store "purses" (live.public at`)

	dump := fixture.Must(server.Command(server.Program("pg_dump"), "--clean", "--if-exists", server.Address()+" dbname=live").Output())
	restore := func(name string) {
		psql := server.Command(server.Program("psql"), "--no-psqlrc", "--single-transaction", "--set=ON_ERROR_STOP=1", "--file=-", server.Address()+" dbname="+name)
		psql.Stdin = strings.NewReader(string(dump))
		if out, err := psql.CombinedOutput(); err != nil {
			t.Fatalf("psql: %v\n%s", err, out)
		}
	}
	restore("duplicate")
	fixture.WantError(t, serve(two, duplicate, "purses"), `node two has the PostgreSQL store "purses" (duplicate.public at`)
	restore("live")
	d.check(serve(two, live, "purses"))
	d.check(vat.Retry(t.Context(), func() error {
		funds, err := purses.At(two, "ada").Read(t.Context())
		if err == nil && funds.Cents != 100 {
			t.Errorf("the purse has %d cents, want 100", funds.Cents)
		}
		return err
	}))
}

// twoFiles gives "owner" a file with 100 cents and stops it. "newcomer" then serves its own file, with a deposit unless that is 0.
func (d *depot) twoFiles(cents int64) (newcomer *vatwork.Node) {
	owner := d.sim.Start("owner")
	d.check(d.serveFrom(owner, nil))
	d.deposit(owner, 100)
	d.check(owner.Close())
	newcomer = d.sim.Start("newcomer", joining())
	if d.check(d.serveFrom(newcomer, nil)); cents != 0 {
		d.deposit(newcomer, cents)
	}
	return newcomer
}

// TestTwoFilesMeet lets an operator choose either file, without a restart of its node. The other one's return changes nothing.
func TestTwoFilesMeet(t *testing.T) {
	for chosen, cents := range map[string]int64{"owner": 100, "newcomer": 5} {
		t.Run(chosen, func(t *testing.T) {
			fileDepot(t, func(d *depot) {
				kept := d.twoFiles(5)
				d.sim.Partition("owner")
				other := d.sim.Start("owner")
				if d.check(d.serveFrom(other, nil)); chosen == "owner" {
					kept, other = other, kept
				}
				held := purses.At(kept, "ada")
				d.wantBalance(held, cents)
				d.unite()
				d.wantTwoStores(kept, other)
				fixture.WantError(d.T, d.forgetOwner(kept), "first stop the one")
				d.check(other.Close())
				time.Sleep(time.Minute)
				d.wantTwoStores(kept)
				d.check(d.forgetOwner(kept))
				d.wantBalance(held, cents)

				fixture.WantError(d.T, d.serveFrom(d.sim.Start(other.Name()), nil), "whose objects are in use")
				d.wantBalance(held, cents)
				d.check(kept.Close())
				fixture.WantError(d.T, d.serveFrom(d.sim.Node(other.Name()), nil), "has taken over")
			})
		})
	}
}

// TestSecondFileAtServe has the owner return without a partition. Restarts don't end the conflict.
func TestSecondFileAtServe(t *testing.T) {
	fileDepot(t, func(d *depot) {
		newcomer, owner := d.twoFiles(5), d.sim.Start("owner")
		fixture.WantError(d.T, d.serveFrom(owner, nil), "so neither serves it")
		d.wantTwoStores(owner, newcomer)
		d.check(errors.Join(owner.Close(), newcomer.Close()))
		for _, name := range []string{"newcomer", "owner"} {
			node := d.sim.Start(name)
			d.check(d.serveFrom(node, nil))
			if d.wantTwoStores(node); name == "owner" {
				d.check(d.forgetOwner(node))
				d.wantBalance(purses.At(node, "ada"), 100)
			}
			d.check(node.Close())
		}
	})
}

// TestEmptyFileYields needs no operator, although the empty file's node has published the kind first.
func TestEmptyFileYields(t *testing.T) {
	for _, when := range []string{"at Serve", "later"} {
		t.Run(when, func(t *testing.T) {
			fileDepot(t, func(d *depot) {
				newcomer := d.twoFiles(0)
				held := purses.At(newcomer, "ada")
				if d.wantBalance(held, 0); when == "later" {
					d.sim.Partition("owner")
				}
				owner := d.sim.Start("owner")
				d.check(d.serveFrom(owner, nil))
				d.unite()
				d.wantBalance(purses.At(owner, "ada"), 100)
				d.wantBalance(held, 100)
				fixture.WantError(d.T, d.serveFrom(newcomer, nil), "another node serves the kind")
			})
		})
	}
}

// TestFileMeetsSharedStore lets either publish the kind first.
func TestFileMeetsSharedStore(t *testing.T) {
	for _, order := range [][]string{{"file", "shared"}, {"shared", "file"}} {
		t.Run(order[0], func(t *testing.T) {
			fileDepot(t, func(d *depot) {
				for _, name := range order {
					node, store := d.sim.Start(name, joining()), SlotDatabase(nil)
					if name == "shared" {
						store = anotherDatabase(node)
					}
					d.check(d.serveFrom(node, store))
					d.deposit(node, int64(len(name)))
				}
				d.unite()
				d.wantTwoStores(d.sim.Node("file"), d.sim.Node("shared"))
				d.check(d.sim.Node("file").Close())
				time.Sleep(2 * time.Second)
				d.wantBalance(purses.At(d.sim.Node("shared"), "ada"), int64(len("shared")))
			})
		})
	}
}
