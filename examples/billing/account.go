package main

import (
	"context"

	"github.com/vatwork/vatwork/saved"
)

var accounts = saved.Declare[Account, AccountState]("account")

type account struct{ AccountState }

func openAccount(_ context.Context, s AccountState) (AccountServer, error) { return &account{s}, nil }

func (a *account) Charge(ctx context.Context, cents int64) error {
	a.Cents += cents
	return saved.StartWrite(ctx, saved.Recipe(a.AccountState)) // The caller's answer waits for the commit.
}

func (a *account) Owed(context.Context) (int64, error) { return a.Cents, nil }
