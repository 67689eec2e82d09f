package main

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/examples/bank/bankapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

var ledgers = saved.Declare[bankapi.Ledger, bankapi.Totals]("ledger")

// A ledger sums up the bookings of all accounts. Its fields are atomic, because follow runs beside its methods.
type ledger struct {
	totals    atomic.Pointer[bankapi.Totals]
	isRunning atomic.Bool
}

func openLedger(_ context.Context, totals bankapi.Totals) (bankapi.LedgerServer, error) {
	l := new(ledger)
	l.totals.Store(&totals)
	return l, nil
}

func (l *ledger) Start(ctx context.Context) error              { return l.OnReminder(ctx, "run") }
func (l *ledger) Read(context.Context) (bankapi.Totals, error) { return *l.totals.Load(), nil }

// OnReminder keeps the ledger active, and restarts follow after an error or on a new host.
func (l *ledger) OnReminder(ctx context.Context, name string) error {
	if !l.isRunning.Swap(true) {
		if _, err := vat.ActorOf(ctx).After(0, func(ctx context.Context) {
			defer l.isRunning.Store(false)
			saved.Node(ctx).Logger().Info("the ledger has stopped", "err", l.follow(vat.GoUntilShutdown(ctx)))
		}); err != nil {
			return err
		}
	}
	return saved.StartWrite(ctx, saved.Reminder(name, saved.Now(ctx).Add(5*time.Second)))
}

// follow writes the totals together with the cursor, so each booking counts once.
func (l *ledger) follow(ctx context.Context) error {
	for event, err := range saved.Follow(ctx, saved.Node(ctx), accounts.Name(), l.totals.Load().Cursor) {
		next := *l.totals.Load()
		next.Cursor = event.Cursor
		if errors.Is(err, saved.Missed) { // Store the cursor past the gap, or every restart would meet it again.
			saved.Node(ctx).Logger().Error("the totals lack some bookings", "err", err)
		} else {
			var booking bankapi.Booking
			if err := cmp.Or(err, event.Read(&booking)); err != nil {
				return err
			}
			next.Bookings++
			next.Cents += booking.Cents
		}
		if err := saved.Write(ctx, saved.Recipe(next)); err != nil {
			return err
		}
		l.totals.Store(&next)
	}
	return ctx.Err()
}
