package streams_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// A reading file runs a function for Read.
type reading struct {
	files.FileServer
	read func(context.Context, files.Sink) error
}

func (r reading) Read(ctx context.Context, to files.Sink) error { return r.read(ctx, to) }

// TestItemsDontWaitForHandoff has an object stream to a sink that it is handed, and whose host it has lost contact with.
func TestItemsDontWaitForHandoff(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, worker, router, user := t.Context(), sim.Start("worker", quiet), sim.Start("router", quiet), sim.Start("user", quiet)
		sent := make(chan error, 1)
		fixture.Check(t, vatwork.Publish(ctx, worker, "file", files.NewFile(reading{read: func(ctx context.Context, to files.Sink) error {
			sent <- errors.Join(to.Write(ctx, nil), to.Write(ctx, nil))
			return nil
		}})))
		file := vatwork.Find[files.File](router, "file")
		fixture.Check(t, vatwork.Publish(ctx, router, "front", files.NewFile(reading{read: func(ctx context.Context, to files.Sink) error {
			return file.Read(vat.Tail(ctx), to)
		}})))
		front := vatwork.Find[files.File](user, "front")
		read := func() error {
			return front.Read(ctx, files.SinkFunc(func(context.Context, []byte) error { return nil }))
		}
		sim.Degrade(0, 100*time.Microsecond)
		for range 20 { // They measure the distance.
			fixture.Check(t, errors.Join(read(), <-sent))
		}
		sim.PartitionOneWay("user", "worker")
		go read()
		if time.Sleep(time.Second); len(sent) == 0 {
			t.Error("the method still blocks its object")
		}
		sim.Heal()
	})
}
