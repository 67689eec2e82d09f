package saved_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/robot/robotapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// An endlessRover moves until its call is canceled.
type endlessRover struct{ rover }

func (*endlessRover) Move(ctx context.Context, _ int32) error {
	ctx = vat.GoUntilShutdown(ctx)
	<-ctx.Done()
	return context.Cause(ctx)
}

// Links follow the clock of saved.Now. Advance expires them for running calls, later calls and new holders, and no sooner.
func TestAdvanceExpiresLinks(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, node := t.Context(), sim.Start("host")
		open := func(context.Context, robotapi.Recipe) (robotapi.RobotServer, error) { return &endlessRover{}, nil }
		if _, err := saved.Serve(ctx, node, saved.ServeOptions{}, saved.Implement(rovers, robotapi.RobotMethods, open)); err != nil {
			t.Fatal(err)
		}
		store, err := saved.Open(ctx, node, saved.Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		uri, err := saved.SaveLink(ctx, node, rovers.Name(), "spirit", saved.Expires(time.Now().Add(10*time.Minute)))
		if err != nil {
			t.Fatal(err)
		}
		robot, moved := saved.Live[robotapi.Robot](node, uri), make(chan error, 1)
		go func() { moved <- robot.Move(ctx, 1) }()

		sim.Advance(9 * time.Minute)
		time.Sleep(time.Second)
		if _, err := robot.Position(ctx); err != nil || len(moved) > 0 {
			t.Fatalf("before the expiry: Position = %v, and %d calls have ended", err, len(moved))
		}

		sim.Advance(2 * time.Minute)
		select {
		case err := <-moved:
			if !errors.Is(err, saved.Gone) {
				t.Errorf("the running call ended with %v, want Gone", err)
			}
		case <-time.After(time.Second):
			t.Error("the running call has not ended")
		}
		if _, err := robot.Position(ctx); !errors.Is(err, saved.Gone) {
			t.Errorf("Position = %v, want Gone", err)
		}
		if _, err := saved.Restore[robotapi.Robot](ctx, node, uri); !errors.Is(err, saved.Gone) {
			t.Errorf("Restore = %v, want Gone", err)
		}
		_, client, err := saved.Dial[robotapi.Robot](ctx, uri)
		if err == nil {
			client.Close()
		}
		if !errors.Is(err, saved.Gone) {
			t.Errorf("Dial = %v, want Gone", err)
		}
	})
}
