package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/vatwork/vatwork/examples/tickets/ticketapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

const taken vat.ErrorCode = "the seat is taken"

// A show keeps the seats that are reserved or sold.
type show struct{ ticketapi.ShowRecipe }

func (s *show) Reserve(ctx context.Context, order string, number uint32) error {
	if slices.ContainsFunc(s.Seats, func(x ticketapi.Seat) bool { return x.Number == number }) {
		return fmt.Errorf("seat %d: %w", number, taken)
	}
	s.Seats = append(s.Seats, ticketapi.Seat{Number: number, Order: order})
	return saved.StartWrite(ctx, saved.Recipe(s.ShowRecipe))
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
