package main

import (
	"context"
	"errors"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/tickets/ticketapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// A bank charges or declines an order once, however often it is asked. Many payment services do that if a request has an idempotency key.
type bank interface {
	charge(ctx context.Context, order string) error
}

const declined vat.ErrorCode = "the payment was declined"

// An order buys a seat. Its recipe says which one, and how that has ended.
type order struct {
	ticketapi.OrderRecipe
	node  vatwork.Finder
	bank  bank
	ended chan struct{}
}

func newOrder(recipe ticketapi.OrderRecipe, node vatwork.Finder, b bank) *order {
	o := &order{recipe, node, b, make(chan struct{})}
	if hasEnded(o.Step) {
		close(o.ended)
	}
	return o
}

func hasEnded(s ticketapi.Step) bool { return s == ticketapi.StepSold || s == ticketapi.StepRefused }

// Buy writes the order down, makes Wake run now, and waits for the outcome.
func (o *order) Buy(ctx context.Context, show string, seat uint32) (ticketapi.Step, error) {
	if o.Step == ticketapi.StepNone {
		o.OrderRecipe = ticketapi.OrderRecipe{Step: ticketapi.StepReserve, Show: show, Seat: seat}
		if err := saved.StartWrite(ctx, saved.Recipe(o.OrderRecipe), saved.Wake(saved.Now(ctx))); err != nil {
			return 0, err
		}
	}
	ctx = vat.GoUntilShutdown(ctx) // lets Wake run
	select {
	case <-o.ended:
		return o.Step, nil
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// Wake runs the order, unless that has ended.
func (o *order) Wake(ctx context.Context) error {
	if hasEnded(o.Step) {
		return nil
	}
	outcome, err := o.run(ctx)
	if err != nil {
		return err
	}
	defer close(o.ended)
	o.Step = outcome
	return saved.StartWrite(ctx, saved.Recipe(o.OrderRecipe))
}

// run starts over after an error or a crash. The order's key is the idempotency key, so no step takes effect twice.
func (o *order) run(ctx context.Context) (ticketapi.Step, error) {
	show, key := saved.At[ticketapi.Show](o.node, "show", o.Show), saved.Key(ctx)
	ctx = vat.WithIdempotencyKey(ctx, key)
	if err := show.Reserve(ctx, key, o.Seat); errors.Is(err, taken) {
		return ticketapi.StepRefused, nil
	} else if err != nil {
		return 0, err
	}
	if err := o.bank.charge(ctx, key); errors.Is(err, declined) {
		return ticketapi.StepRefused, show.Release(ctx, key)
	} else if err != nil {
		return 0, err
	}
	return ticketapi.StepSold, show.Sell(ctx, key)
}
