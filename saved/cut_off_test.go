package saved_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// TestCutOffNodeLeavesShard cuts a node off from its peers, but not from the database. Its shard must serve the majority within the bounds
// of docs/durable-objects.md, even if a reminder there waits for an object on the other side.
func TestCutOffNodeLeavesShard(t *testing.T) {
	longtests.Extra(t)
	for state, limit := range map[string]time.Duration{"idle": 15 * time.Second, "busy": 25 * time.Second} {
		t.Run(state, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				s, keys := &shelf{T: t, sim: sim}, map[*vatwork.Node]string{}
				s.job = func(ctx context.Context) error { return diaries.At(Node(ctx), keys[sim.Node("host")]).Run(ctx, "") }
				for _, name := range []string{"host", "other", "cut"} {
					sim.Deploy(name, func(ctx context.Context, node *vatwork.Node) error {
						open := func(context.Context, walletapi.Funds) (walletapi.WalletServer, error) {
							return diary{run: &s.run, job: s.job}, nil
						}
						_, err := Serve(ctx, node, ServeOptions{Shared: sim.Database(node)}, Implement(diaries, walletapi.WalletMethods, open))
						return err
					})
				}
				time.Sleep(5 * time.Second)
				for i := 0; len(keys) < 3; i++ {
					s.in(fmt.Sprint(i), func(ctx context.Context) error { keys[Node(ctx)] = fmt.Sprint(i); return nil })
				}
				key := keys[sim.Node("cut")]
				if state == "busy" {
					s.write(key, Reminder("run", time.Now().Add(time.Second)))
				}
				s.run = func(context.Context) error { return nil }
				sim.Partition("cut")
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				if err := vat.Retry(ctx, func() error { return diaries.At(sim.Node("host"), key).Run(ctx, "") }); err != nil {
					t.Errorf("the object isn't back after %v: %v", limit, err)
				}
				sim.Heal()
			})
		})
	}
}
