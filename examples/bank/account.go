package main

import (
	"context"
	"fmt"
	"math"

	"github.com/vatwork/vatwork/examples/bank/bankapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

const (
	overdrawn vat.ErrorCode = "insufficient funds"
	badAmount vat.ErrorCode = "invalid amount"
)

const maxCents = 1e12

var accounts = saved.Declare[bankapi.Account, bankapi.Balance]("account")

type account struct{ cents int64 }

// openAccount reads the state of either release. Release 1 drops hasCents whenever it writes.
func openAccount(_ context.Context, state bankapi.Balance) (bankapi.AccountServer, error) {
	if !state.HasCents {
		return &account{int64(math.Round(state.Dollars * 100))}, nil
	}
	return &account{state.Cents}, nil
}

// state keeps Dollars up to date for release 1. Release 3 can leave it out.
func (a *account) state() bankapi.Balance {
	return bankapi.Balance{Cents: a.cents, HasCents: true, Dollars: float64(a.cents) / 100}
}

func (a *account) Add(ctx context.Context, cents int64) (int64, error) {
	switch {
	case cents == 0 || cents > maxCents-a.cents:
		return 0, fmt.Errorf("%d cents: %w", cents, badAmount)
	case cents < -a.cents:
		return 0, fmt.Errorf("the balance is %d cents: %w", a.cents, overdrawn)
	}
	a.cents += cents
	return a.cents, saved.StartWrite(ctx, saved.Recipe(a.state()), saved.Emit(bankapi.Booking{Cents: cents}))
}
