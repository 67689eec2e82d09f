package vat_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/vat"
)

type flaky struct{}

func newFlaky(context.Context, vat.Actor) (flaky, error) { return flaky{}, nil }

func (flaky) work(context.Context) (int, error) { panic("out of order") }

// This actor may restart once a minute, so its second panic stops it.
func ExampleSupervised() {
	ctx := context.Background()
	v, err := vat.New(vat.Config{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		log.Fatal(err)
	}
	defer v.Close()
	worker, err := vat.SpawnPrivate(v, newFlaky,
		vat.Supervised(actors.Policy{Restarts: 1, Within: time.Minute}),
		vat.Admitting(actors.Admission{Calls: 100}))
	if err != nil {
		log.Fatal(err)
	}
	for range 3 {
		_, err := vat.Ask(ctx, worker, flaky.work)
		if errors.Is(err, vat.Stopped) {
			fmt.Println("stopped")
		} else if errors.Is(err, vat.Panicked) {
			fmt.Println("panicked")
		}
	}
	// Output:
	// panicked
	// panicked
	// stopped
}
