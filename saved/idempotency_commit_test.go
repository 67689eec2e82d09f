package saved_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/bank/bankapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// TestKeysKeepGroupCommit compares calls with and without idempotency keys in virtual time, which counts round trips. It
// uses enough keys to outgrow the shard's filter, and then repeats them all, before and after a restart.
func TestKeysKeepGroupCommit(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		sim.Deploy("host", func(ctx context.Context, node *vatwork.Node) error {
			open := func(_ context.Context, b bankapi.Balance) (bankapi.AccountServer, error) { return &till{b}, nil }
			_, err := Serve(ctx, node, ServeOptions{Shared: sim.Database(node)}, KindOf("till", bankapi.AccountMethods, open))
			return err
		})
		const callers, calls = 64, 24
		object := At[bankapi.Account](sim.Start("front"), "till", "shop")
		deposit := func(hasKeys bool, want int64) time.Duration {
			began := time.Now()
			var all sync.WaitGroup
			for caller := range callers {
				all.Go(func() {
					for i := range calls {
						ctx := t.Context()
						if hasKeys {
							ctx = vat.WithIdempotencyKey(ctx, fmt.Sprint(caller, "/", i))
						}
						if _, err := object.Add(ctx, 1); err != nil {
							t.Error(err)
						}
					}
				})
			}
			all.Wait()
			if got, err := object.Add(t.Context(), 0); got != want || err != nil {
				t.Errorf("the balance is %d, %v, want %d", got, err, want)
			}
			return time.Since(began)
		}
		if _, err := object.Add(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		without, with := deposit(false, callers*calls), deposit(true, 2*callers*calls)
		if with > 3*without {
			t.Errorf("the calls took %v with keys, and %v without", with, without)
		}
		deposit(true, 2*callers*calls)
		sim.Restart("host")
		deposit(true, 2*callers*calls)
	})
}

type till struct{ bankapi.Balance }

func (x *till) Add(ctx context.Context, cents int64) (int64, error) {
	x.Cents += cents
	return x.Cents, StartWrite(ctx, Recipe(x.Balance))
}
