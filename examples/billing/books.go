package main

import (
	"cmp"
	"context"
	"errors"
	"log/slog"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/billing/jobapi"
	"github.com/vatwork/vatwork/saved"
)

// bill adds each finished job to the books. After an error, run it again to resume from the stored cursor.
func bill(ctx context.Context, node vatwork.Finder) error {
	books := ledgers.At(node, "all")
	balance, err := books.Read(ctx)
	if err != nil {
		return err
	}
	for event, err := range saved.Follow(ctx, node, jobs.Name(), balance.Cursor) {
		var job jobapi.Status
		if errors.Is(err, saved.Missed) {
			slog.Error("some jobs were not billed", "err", err) // With an empty job, Add stores only the cursor.
		} else if err := cmp.Or(err, event.Read(&job)); err != nil {
			return err
		}
		if err := books.Add(ctx, job, balance.Cursor, event.Cursor); err != nil {
			return err
		}
		balance.Cursor = event.Cursor
	}
	return nil
}

// books keep the sums and the cursor in one recipe. So each job counts once, whatever crashes, and however many nodes run bill.
type books struct{ jobapi.Balance }

func openBooks(_ context.Context, b jobapi.Balance) (jobapi.BooksServer, error) {
	return &books{b}, nil
}

func (b *books) Read(context.Context) (jobapi.Balance, error) { return b.Balance, nil }

// Add takes an event, unless another follower was faster.
func (b *books) Add(ctx context.Context, job jobapi.Status, before, after string) error {
	if before != b.Cursor {
		return exc.New(exc.Disconnected, "", "the books have another cursor") // vat.Retry starts bill again.
	}
	if b.Cursor = after; job.State == jobapi.StateFinished {
		b.Jobs++
		b.Cents += job.Cents
	}
	return saved.StartWrite(ctx, saved.Recipe(b.Balance))
}
