package main

import (
	"context"
	"errors"

	"github.com/vatwork/vatwork/examples/tickets/ticketapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// A bank charges or declines an order once, however often it is asked. Many payment services do that if a request has an idempotency key.
type bank interface {
	charge(ctx context.Context, order string) error
}

const declined vat.ErrorCode = "the payment was declined"

var orders = saved.Declare[ticketapi.Order, ticketapi.OrderRecipe]("order")

// An order buys a seat. Its recipe says which one, and how that has ended.
type order struct {
	ticketapi.OrderRecipe
	bank  bank
	ended chan struct{}
}

func newOrder(recipe ticketapi.OrderRecipe, b bank) *order {
	o := &order{recipe, b, make(chan struct{})}
	if o.Step == ticketapi.StepSold || o.Step == ticketapi.StepRefused {
		close(o.ended)
	}
	return o
}

// Buy records the order, asks the show for the seat, and waits for the outcome.
func (o *order) Buy(ctx context.Context, show string, seat uint32) (ticketapi.Step, error) {
	if o.Step == ticketapi.StepNone {
		o.OrderRecipe = ticketapi.OrderRecipe{Step: ticketapi.StepReserve, Show: show, Seat: seat}
		reserve := saved.Send(func(ctx context.Context) error {
			return shows.At(saved.Node(ctx), show).Reserve(ctx, saved.Key(ctx), seat)
		})
		if err := saved.StartWrite(ctx, saved.Recipe(o.OrderRecipe), reserve); err != nil {
			return 0, err
		}
	}
	ctx = vat.GoUntilShutdown(ctx) // lets Answer run
	select {
	case <-o.ended:
		return o.Step, nil
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
}

// Answer handles the show's reply. If the bank fails, so does the message, and it is retried.
func (o *order) Answer(ctx context.Context, isReserved bool) error {
	show := shows.At(saved.Node(ctx), o.Show)
	outcome, settle := ticketapi.StepRefused, show.Release
	if isReserved {
		if err := o.bank.charge(ctx, saved.Key(ctx)); err == nil {
			outcome, settle = ticketapi.StepSold, show.Sell
		} else if !errors.Is(err, declined) {
			return err
		}
	}
	defer close(o.ended)
	o.Step = outcome
	return saved.StartWrite(ctx, saved.Recipe(o.OrderRecipe), saved.Send(func(ctx context.Context) error { return settle(ctx, saved.Key(ctx)) }))
}
