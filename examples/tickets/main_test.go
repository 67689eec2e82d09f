package main

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/tickets/ticketapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// A bankFunc is a bank for a test.
type bankFunc func(ctx context.Context, order string) error

func (f bankFunc) charge(ctx context.Context, order string) error { return f(ctx, order) }

// TestCrashWhilePaying kills the node when the bank has charged the customer, but the order has not recorded it. After the restart, the order asks the
// bank again, and sells the seat.
func TestCrashWhilePaying(t *testing.T) {
	nodes := nodetest.New(t)
	start := func(b bank) (*vatwork.Node, *saved.Service) {
		node := nodes.Start("host")
		service, err := serve(t.Context(), node, b)
		if err != nil {
			t.Fatal(err)
		}
		return node, service
	}
	charges := make(chan string, 10)
	var node *vatwork.Node
	var service *saved.Service
	node, service = start(bankFunc(func(_ context.Context, order string) error {
		charges <- order
		<-node.Vat().Done()
		return errors.New("the answer came too late")
	}))
	client := nodes.Start("client")
	order := orders.At(client, "1")
	buy := func(ctx context.Context) error {
		return vat.Retry(ctx, func() error {
			step, err := order.Buy(ctx, "hamlet", 7)
			if err == nil && step != ticketapi.StepSold {
				t.Errorf("the order is %v, want sold", step)
			}
			return err
		})
	}
	wait := vat.Start(t.Context(), buy)
	<-charges
	nodes.Kill(node)
	_ = service.Close()
	_, service = start(bankFunc(func(_ context.Context, order string) error {
		charges <- order
		return nil
	}))
	defer service.Close()
	if err := wait(); err != nil {
		t.Fatal(err)
	}
	if again := <-charges; again != "1" {
		t.Errorf("the next node charged order %q, want the same one", again)
	}
}

// TestBankFailsOnce expects that the customer gets the seat, and no error.
func TestBankFailsOnce(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		var hasFailed atomic.Bool
		sim.Deploy("host", func(ctx context.Context, node *vatwork.Node) error {
			_, err := serve(ctx, node, bankFunc(func(context.Context, string) error {
				if !hasFailed.Swap(true) {
					return errors.New("the bank is closed")
				}
				return nil
			}))
			return err
		})
		if step, err := buySeat(t.Context(), orders.At(sim.Node("host"), "1"), "hamlet", 7); step != ticketapi.StepSold || err != nil {
			t.Errorf("buySeat() = %v, %v, want sold", step, err)
		}
	})
}

// TestRefusals sells a seat once, and releases the seats of customers who can't pay.
func TestRefusals(t *testing.T) {
	nodes := nodetest.New(t)
	node := nodes.Start("host")
	service, err := serve(t.Context(), node, bankFunc(func(_ context.Context, order string) error {
		if order == "poor" {
			return declined
		}
		return nil
	}))
	if err != nil {
		t.Fatal(err)
	}
	defer service.Close()
	for _, c := range []struct {
		order string
		want  ticketapi.Step
	}{{"poor", ticketapi.StepRefused}, {"first", ticketapi.StepSold}, {"late", ticketapi.StepRefused}, {"first", ticketapi.StepSold}} {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if step, err := orders.At(node, c.order).Buy(ctx, "hamlet", 7); step != c.want || err != nil {
			t.Errorf("Buy() of order %q = %v, %v, want %v", c.order, step, err, c.want)
		}
		nodes.Advance(0) // delivers the order's last message
	}
}
