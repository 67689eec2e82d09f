package saved_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

var scriptKind = saved.Declare[walletapi.Wallet, walletapi.Funds]("script")

// A runFunc is a server whose only method is Run.
type runFunc struct {
	walletapi.WalletServer
	run func(ctx context.Context, script string) error
}

func (f runFunc) Run(ctx context.Context, script string) error { return f.run(ctx, script) }

func servingScripts(sim *nodetest.Simulation, run func(context.Context, string) error) func(context.Context, *vatwork.Node) error {
	return servingWallets(sim, scriptKind, func() walletapi.WalletServer { return runFunc{run: run} })
}

func countKeys(ctx context.Context, at vatwork.Finder, kind string) (n int, _ error) {
	for _, err := range saved.Keys(ctx, at, kind) {
		if err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

// kindOperations returns the operations that don't wait for a kind's first node.
func kindOperations(ctx context.Context, at vatwork.Finder, kind string) map[string]func() error {
	return map[string]func() error{
		"Erase": func() error { return saved.Erase(ctx, at, kind, "erased") },
		"Keys": func() error {
			_, err := countKeys(ctx, at, kind)
			return err
		},
		"Lookup": func() error {
			x, err := saved.Lookup[walletapi.Wallet](ctx, at, kind, "a")
			x.Release()
			return err
		},
	}
}

// TestRetryOutlastsRestart restarts a kind's only node, which joins the cluster three seconds before it calls Serve.
func TestRetryOutlastsRestart(t *testing.T) {
	longtests.Extra(t)
	for _, tt := range []struct{ store, end string }{{"shared", "stop"}, {"shared", "crash"}, {"file", "stop"}, {"file", "crash"}} {
		t.Run(tt.store+"/"+tt.end, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				ctx, links := t.Context(), make(chan string, 2)
				open := func(context.Context, walletapi.Funds) (walletapi.WalletServer, error) {
					return runFunc{run: func(ctx context.Context, name string) error {
						link, grant := saved.Grant(ctx, name)
						links <- link
						return saved.Write(ctx, grant)
					}}, nil
				}
				gateway, beforeServe := sim.Start("gateway"), func() {}
				sim.Deploy("host", func(ctx context.Context, node *vatwork.Node) error {
					beforeServe()
					var o saved.ServeOptions
					if tt.store == "shared" {
						o.Shared = sim.Database(node)
					}
					_, err := saved.Serve(ctx, node, o, saved.Implement(scriptKind, walletapi.WalletMethods, open))
					return err
				})
				a := scriptKind.At(sim.Node("host"), "a")
				if err := errors.Join(a.Run(ctx, "ann"), a.Run(ctx, "bob")); err != nil {
					t.Fatal(err)
				}
				kept, revoked := <-links, <-links
				restore := func(link string) error {
					x, err := saved.Restore[walletapi.Wallet](ctx, gateway, link)
					x.Release()
					return err
				}
				operations := kindOperations(ctx, gateway, "script")
				operations["Restore"] = func() error { return restore(kept) }
				operations["RevokeLink"] = func() error { return saved.RevokeLink(ctx, gateway, revoked) }

				var retrying sync.WaitGroup
				beforeServe = func() {
					for name, operation := range operations {
						retrying.Go(func() {
							if err := vat.Retry(ctx, operation); err != nil {
								t.Errorf("%s: %v", name, err)
							}
						})
					}
					time.Sleep(3 * time.Second)
				}
				if tt.end == "crash" {
					if tt.store == "file" {
						time.Sleep(names.Hold) // The kind's publication is no longer recent.
					}
					sim.Kill(sim.Node("host"))
				}
				sim.Restart("host")
				retrying.Wait()
				if err := restore(revoked); !errors.Is(err, saved.Gone) {
					t.Errorf("restoring the revoked link: %v, want Gone", err)
				}
			})
		})
	}
}

// TestUnservedKindIsFinal covers the cases in which vat.Retry must not wait for a kind.
func TestUnservedKindIsFinal(t *testing.T) {
	longtests.Extra(t)
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		want := func(ctx context.Context, when string, at *vatwork.Node, kind string, isRetried bool) {
			for name, operation := range kindOperations(ctx, at, kind) {
				began := time.Now()
				err := operation()
				took := time.Since(began)
				if !errors.Is(err, vat.NoSuchName) || exc.IsType(err, exc.Disconnected) != isRetried || took > time.Second {
					t.Errorf("%s: %s failed after %v with %v; want NoSuchName at once, disconnected: %t", when, name, took, err, isRetried)
				}
			}
		}
		ctx, host, gateway, leaver := t.Context(), sim.Start("host"), sim.Start("gateway"), sim.Start("leaver")
		open := func(context.Context, walletapi.Funds) (walletapi.WalletServer, error) { return runFunc{}, nil }
		service, err := saved.Serve(ctx, host, saved.ServeOptions{Shared: sim.Database(host)}, saved.Implement(scriptKind, walletapi.WalletMethods, open))
		if err != nil {
			t.Fatal(err)
		}
		helper := walletapi.NewWallet(runFunc{run: func(ctx context.Context, _ string) error {
			want(ctx, "for another node's stop", gateway, "script", false)
			return nil
		}})
		defer helper.Release()
		_, err = countKeys(ctx, leaver, "script") // The node now remembers the shards' owner.
		if err := errors.Join(err, vatwork.Publish(ctx, gateway, "helper", helper), service.Close()); err != nil {
			t.Fatal(err)
		}
		want(ctx, "just retired", gateway, "script", true)
		want(ctx, "mistyped", gateway, "scirpt", false)
		leaver.BeforeStop(func(ctx context.Context) {
			want(ctx, "in a stop", leaver, "script", false)
			if err := vatwork.Find[walletapi.Wallet](leaver, "helper").Run(ctx, ""); err != nil {
				t.Error(err)
			}
		})
		if err := errors.Join(leaver.Close(), host.Close()); err != nil {
			t.Error(err)
		}
		time.Sleep(names.Hold + time.Minute)
		want(ctx, "retired long ago", gateway, "script", false)
	})
}

// TestKeysAfterScaleDown lists keys at a node that still remembers a former owner of half of the shards.
func TestKeysAfterScaleDown(t *testing.T) {
	longtests.Extra(t)
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		serve := servingScripts(sim, func(ctx context.Context, _ string) error {
			return saved.Write(ctx, saved.Recipe(walletapi.Funds{Cents: 1}))
		})
		sim.Deploy("one", serve)
		sim.Deploy("two", func(ctx context.Context, node *vatwork.Node) error { return serve(ctx, node) })
		reports := sim.Start("reports")
		time.Sleep(5 * time.Second)
		for i := range 20 {
			if err := scriptKind.At(sim.Node("one"), fmt.Sprint(i)).Run(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
		}
		wantAll := func() {
			t.Helper()
			if n, err := countKeys(t.Context(), reports, "script"); n != 20 || err != nil {
				t.Errorf("got %d keys and %v, want 20", n, err)
			}
		}
		wantAll()
		serve = func(context.Context, *vatwork.Node) error { return nil }
		sim.Restart("two") // The cluster forgets the node's names at once, instead of after names.Hold.
		time.Sleep(5 * time.Second)
		wantAll()
	})
}
