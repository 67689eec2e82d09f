package main

import (
	"context"
	"slices"

	"github.com/vatwork/vatwork/examples/tickets/ticketapi"
	"github.com/vatwork/vatwork/saved"
)

var shows = saved.Declare[ticketapi.Show, ticketapi.ShowRecipe]("show")

// A show keeps the seats that are reserved or sold.
type show struct{ ticketapi.ShowRecipe }

func (s *show) Reserve(ctx context.Context, order string, number uint32) error {
	isFree := !slices.ContainsFunc(s.Seats, func(x ticketapi.Seat) bool { return x.Number == number })
	if isFree {
		s.Seats = append(s.Seats, ticketapi.Seat{Number: number, Order: order})
	}
	to := orders.At(saved.Node(ctx), order)
	return saved.StartWrite(ctx, saved.Recipe(s.ShowRecipe), saved.Send(func(ctx context.Context) error { return to.Answer(ctx, isFree) }))
}

func (s *show) Sell(ctx context.Context, order string) error {
	for i, seat := range s.Seats {
		s.Seats[i].IsSold = seat.IsSold || seat.Order == order
	}
	return saved.StartWrite(ctx, saved.Recipe(s.ShowRecipe))
}

func (s *show) Release(ctx context.Context, order string) error {
	s.Seats = slices.DeleteFunc(s.Seats, func(x ticketapi.Seat) bool { return x.Order == order })
	return saved.StartWrite(ctx, saved.Recipe(s.ShowRecipe))
}
