package node

import (
	"context"
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/party"
	"github.com/vatwork/vatwork/nodetest"
)

// TestPassedOnCallHasItsOwnOutcome has Bob return a reference from a call that he doesn't wait for. His metrics show how
// that call ends, and not that his method's context was canceled.
func TestPassedOnCallHasItsOwnOutcome(t *testing.T) {
	for errorType, failure := range map[string]error{"": nil, "failed": errors.New("closed")} {
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			ctx := t.Context()
			alice, bob, carol := sim.Start("alice"), sim.Start("bob", withMetricsPage), sim.Start("carol")
			atCarol := vatwork.Find[party.CarolAPI](bob, "carol")
			err := errors.Join(
				vatwork.Publish(ctx, carol, "carol", party.CarolAPIFunc(func(context.Context) (party.CapBla, error) {
					time.Sleep(time.Second)
					return party.CapBlaFunc(func(context.Context, string) (party.CapBar, error) { return party.CapBar{}, nil }), failure
				})),
				vatwork.Publish(ctx, bob, "bob", party.BobAPIFunc(func(ctx context.Context) (party.CapBla, error) {
					return atCarol.CapBla(ctx), nil
				})))
			if err != nil {
				t.Fatal(err)
			}
			if err := vatwork.Find[party.BobAPI](alice, "bob").Foo(ctx).Resolve(ctx); (err == nil) != (failure == nil) {
				t.Errorf("Resolve() = %v, want %v", err, failure)
			}
			got := metricBy(t, bob, "rpc_client_call_duration_seconds", "error_type", "CarolAPI.capBla")
			if want := map[string]int{errorType: 1}; !maps.Equal(got, want) {
				t.Errorf("Bob's calls by error type: %v, want %v", got, want)
			}
		})
	}
}
