package saved_test

import (
	"context"
	"errors"
	"strconv"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// TestWrappedMethods guards a kind's methods with closures that point into its list, so activations must not reuse that memory.
func TestWrappedMethods(t *testing.T) {
	const denied vat.ErrorCode = "denied"
	guarded := func(all []ref.Method, s walletapi.WalletServer) []ref.Method {
		all = walletapi.WalletMethods(all, s)
		for i := range all {
			m, inner := &all[i], all[i]
			*m = ref.Handle(&m.Method, func(ctx context.Context, call *ref.Incoming) error {
				if m.MethodName == "run" {
					return denied
				}
				return call.Serve(ctx, inner)
			})
		}
		return all
	}
	open := func(context.Context, walletapi.Funds) (walletapi.WalletServer, error) {
		return runFunc{run: func(context.Context, string) error { return nil }}, nil
	}
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		node := sim.Start("host")
		if _, err := saved.Serve(t.Context(), node, saved.ServeOptions{}, saved.Implement(scriptKind, guarded, open)); err != nil {
			t.Fatal(err)
		}
		for key := range 10 {
			if err := scriptKind.At(node, strconv.Itoa(key)).Run(t.Context(), ""); !errors.Is(err, denied) {
				t.Errorf("object %d: Run() = %v, want %v", key, err, denied)
			}
		}
	})
}
