//go:build unix

package saved_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/archive"
	"github.com/vatwork/vatwork/saved/database"
)

func joining(addresses ...string) func(*vatwork.Config) {
	return func(c *vatwork.Config) { c.Join = addresses }
}

func fileDepot(t *testing.T, f func(*depot)) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		d := &depot{T: t, sim: sim, store: "file"}
		d.kinds = []AnyKind{Implement(purses, walletapi.WalletMethods, d.open)}
		f(d)
	})
}

// TestServeAwaitsCluster starts a new node while the owner is down. It neither serves an empty file meanwhile, nor once they have met.
func TestServeAwaitsCluster(t *testing.T) {
	fileDepot(t, func(d *depot) {
		d.deploy()
		d.in("a", func(ctx context.Context, p *purse) error { return p.add(ctx, 100) })
		seed := d.host().Member().GossipAddr()
		d.check(d.host().Close())
		second := d.sim.Start("second", func(c *vatwork.Config) { c.Join = []string{c.Gossip, seed} })
		fixture.WantError(d.T, d.serve(d.Context(), second), "no member answers at "+seed)

		served := make(chan error)
		go func() { served <- d.serve(d.Context(), second) }()
		time.Sleep(5 * time.Second)
		d.sim.Restart("host")
		fixture.WantError(d.T, <-served, "another node serves the kind")
		d.wantCents("a", 100)
	})
}

// TestNewNodesAwaitOwner checks that Serve fails at a new node while the kind's owner is down, even if another new node has joined.
func TestNewNodesAwaitOwner(t *testing.T) {
	fileDepot(t, func(d *depot) {
		d.deploy()
		d.in("a", func(ctx context.Context, p *purse) error { return p.add(ctx, 100) })
		seed := d.host().Member().GossipAddr()
		d.check(d.host().Close())
		d.sim.Start("second")
		fixture.WantError(d.T, d.serve(d.Context(), d.sim.Start("third")), "no member answers at "+seed)
	})
}

// TestServeAfterReplacement checks that Serve doesn't wait for a node that was replaced long ago, even after a full restart.
func TestServeAfterReplacement(t *testing.T) {
	fileDepot(t, func(d *depot) {
		d.sim.Start("steady")
		d.check(d.sim.Start("replaced").Close())
		time.Sleep(10 * time.Minute)
		d.check(errors.Join(d.sim.Start("host").Close(), d.sim.Node("steady").Close()))
		d.sim.Restart("steady")
		d.sim.Restart("host")
		d.check(d.serve(d.Context(), d.sim.Node("host")))
	})
}

// TestServeAfterOthersWentOn checks that Serve at a new simulated node doesn't wait for a node that stopped while another kept running.
func TestServeAfterOthersWentOn(t *testing.T) {
	for name, restarts := range map[string]bool{"all restart, and then one stops": true, "only the last to stop restarts": false} {
		t.Run(name, func(t *testing.T) {
			fileDepot(t, func(d *depot) {
				gone, steady := d.sim.Start("gone"), d.sim.Start("steady")
				d.sim.Kill(gone)
				d.sim.Kill(steady)
				d.sim.Start("steady")
				if restarts {
					d.check(d.sim.Start("gone").Close())
				}
				time.Sleep(10 * time.Minute)
				d.check(d.serve(d.Context(), d.sim.Start("host")))
			})
		})
	}
}

// TestServeBesideOtherCluster checks that Serve at a new simulated node doesn't wait for nodes of another cluster.
func TestServeBesideOtherCluster(t *testing.T) {
	fileDepot(t, func(d *depot) {
		inOther := func(c *vatwork.Config) { c.Cluster = "other" }
		d.sim.Start("steady")
		d.check(d.sim.Start("stopped", inOther).Close())
		d.sim.Start("running", inOther)
		d.check(d.serve(d.Context(), d.sim.Start("host")))
	})
}

// TestServeWithWrongCluster checks that a simulation keeps a Config.Join that the test has set, even to a node of another cluster.
func TestServeWithWrongCluster(t *testing.T) {
	fileDepot(t, func(d *depot) {
		seed := d.sim.Start("steady").Member().GossipAddr()
		node := d.sim.Start("host", joining(seed), func(c *vatwork.Config) { c.Cluster = "typo" })
		fixture.WantError(d.T, d.serve(d.Context(), node), "no member answers at "+seed)
	})
}

// TestNewNodesAwaitUnmetOwner checks that a simulation's new node waits for an owner that the running node has never reached.
func TestNewNodesAwaitUnmetOwner(t *testing.T) {
	fileDepot(t, func(d *depot) {
		d.deploy()
		owner := d.host()
		d.sim.Partition("host")
		d.sim.Start("second")
		d.sim.Kill(owner)
		d.sim.Heal()
		fixture.WantError(d.T, d.serve(d.Context(), d.sim.Start("third")), "no member answers at "+owner.Member().GossipAddr())
	})
}

// TestServeWithoutWaiting has the nodes that must start although nobody answers.
func TestServeWithoutWaiting(t *testing.T) {
	fileDepot(t, func(d *depot) {
		for _, join := range []func(*vatwork.Config){
			func(c *vatwork.Config) { c.Join = []string{c.Gossip} }, // the first pod of a headless service
			joining("127.9.9.9:7946"),                               // the owner, after a restart
		} {
			node := d.sim.Start("host", join)
			began := time.Now()
			if d.check(d.serve(d.Context(), node)); time.Since(began) > time.Second {
				d.Errorf("Serve has taken %v", time.Since(began))
			}
			d.check(node.Close())
		}
	})
}

// TestServeWithoutSharedOption restarts a node without its database. The remedies in the error work.
func TestServeWithoutSharedOption(t *testing.T) {
	onStores(t, []string{"shared"}, func(_ *testing.T, run func(func(*depot))) {
		run(func(d *depot) {
			stateless := Declare[walletapi.Wallet, walletapi.Funds]("stateless")
			d.kinds = append(d.kinds, Implement(stateless, walletapi.WalletMethods, d.open))
			inFile := func(node *vatwork.Node) error {
				_, err := Serve(d.Context(), node, ServeOptions{}, d.kinds...)
				return errors.Join(err, node.Close())
			}
			d.check(inFile(d.sim.Start("host"))) // The file names this node as the owner, but stays empty.
			node := d.sim.Start("host")
			d.check(d.serve(d.Context(), node))
			d.in("a", func(ctx context.Context, p *purse) error { return p.add(ctx, 100) })
			d.check(node.Close())
			for range 2 {
				fixture.WantError(d.T, inFile(d.sim.Start("host")), filepath.Join(node.Data(), "purse.shared"))
			}
			if from, isReal := d.database(node).(database.Archive); isReal && d.store == "postgres" {
				d.check(os.Remove(filepath.Join(node.Data(), "objects.db")))
				folder := fixture.Must(archive.OpenFolder(node.Data()))
				d.migrate(from, folder)
				d.check(folder.Close())
				d.store = "file"
				d.check(d.serve(d.Context(), d.sim.Start("host")))
				d.wantCents("a", 100)
				return
			}
			d.check(errors.Join(os.Remove(filepath.Join(node.Data(), "purse.shared")), os.Remove(filepath.Join(node.Data(), "stateless.shared"))))
			d.check(inFile(d.sim.Start("host")))
		})
	})
}

// TestSharedMarkIsNotOptional has a node that can't create files. It must not serve what a later start could forget.
func TestSharedMarkIsNotOptional(t *testing.T) {
	onStores(t, []string{"shared"}, func(_ *testing.T, run func(func(*depot))) {
		run(func(d *depot) {
			node := d.sim.Start("host")
			away := node.Data() + ".away"
			d.check(os.Rename(node.Data(), away))
			fixture.WantError(d.T, d.serve(d.Context(), node), "cannot record in the data directory")
			d.check(os.Rename(away, node.Data()))
			d.check(d.serve(d.Context(), node))
		})
	})
}

// migrate exports one store, and imports it into another.
func (d *depot) migrate(from, to database.Archive) {
	file := fixture.Must(os.Create(filepath.Join(d.TempDir(), "export")))
	defer file.Close()
	_, err := archive.Export(d.Context(), from, file, nil)
	d.check(err)
	_, err = archive.Import(d.Context(), to, file, archive.Options{})
	d.check(err)
}

// TestOpenWithoutSharedOption would otherwise list no references, and pretend to revoke them.
func TestOpenWithoutSharedOption(t *testing.T) {
	atDepots(t, func(d *depot) {
		store := d.openLinks(Options{})
		fixture.Must(store.SaveKey(d.Context(), purses.Name(), "a"))
		d.check(store.Close())
		mark := filepath.Join(d.host().Data(), "saved.db.shared")
		store, err := Open(d.Context(), d.host(), Options{})
		if err == nil {
			d.check(store.Close())
		}
		fixture.WantError(d.T, err, mark)
		d.check(os.Remove(mark))
		d.check(fixture.Must(Open(d.Context(), d.host(), Options{})).Close())
	}, "shared")
}
