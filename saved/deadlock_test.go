package saved_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// A payer calls the object of the kind in its argument, once both payers have their turns.
type payer struct {
	node  *vatwork.Node
	turns *sync.WaitGroup
}

func (p payer) Greet(ctx context.Context, kind string) (string, error) {
	if kind == "" {
		return "", nil
	}
	p.turns.Done()
	p.turns.Wait()
	return saved.At[greeting.Greeter](p.node, kind, "a").Greet(ctx, "")
}

// TestDeadlockByKey lets objects by key on two nodes wait for each other. One call fails, and the other goes on.
func TestDeadlockByKey(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, cluster *nodetest.Simulation) {
		turns := new(sync.WaitGroup)
		turns.Add(2)
		var node *vatwork.Node
		for _, name := range []string{"one", "two"} {
			n := cluster.Start(name)
			open := func(context.Context, chat.Recipe) (greeting.GreeterServer, error) { return payer{n, turns}, nil }
			if _, err := saved.Serve(t.Context(), n, saved.ServeOptions{}, saved.KindOf("wallet-"+name, greeting.GreeterMethods, open)); err != nil {
				t.Fatal(err)
			}
			node = n
		}
		errs := make(chan error)
		for from, to := range map[string]string{"wallet-one": "wallet-two", "wallet-two": "wallet-one"} {
			go func() {
				_, err := saved.At[greeting.Greeter](node, from, "a").Greet(t.Context(), to)
				errs <- err
			}()
		}
		first, second := <-errs, <-errs
		err := errors.Join(first, second)
		if first != nil && second != nil || !errors.Is(err, vat.Deadlock) {
			t.Fatalf("the calls end with %v and %v, want one deadlock", first, second)
		}
		for _, want := range []string{"wallet-one", ".greet (node one) -> ", "wallet-two", ".greet (node two) -> "} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("the error %q lacks %q", err, want)
			}
		}
		t.Log(err)
	})
}
