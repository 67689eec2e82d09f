package saved_test

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/robot/robotapi"
	"github.com/vatwork/vatwork/saved"
)

var rovers = saved.Declare[robotapi.Robot, robotapi.Recipe]("rover")

// A rover is a durable object whose persisted state is its position.
type rover struct {
	robotapi.RobotServer // the methods that this example leaves out
	state                robotapi.Recipe
}

func openRover(_ context.Context, state robotapi.Recipe) (robotapi.RobotServer, error) {
	return &rover{state: state}, nil
}

func (r *rover) Position(context.Context) (int32, error) { return r.state.Meters, nil }

func (r *rover) Move(ctx context.Context, meters int32) error {
	r.state.Meters += meters
	return saved.StartWrite(ctx, saved.Recipe(r.state))
}

// A durable object keeps its state when its node restarts.
func Example() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "vw")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	run := func() {
		node, err := vatwork.Start(ctx, vatwork.Config{Name: "base", Data: dir, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			log.Fatal(err)
		}
		defer node.Close()
		if _, err := saved.Serve(ctx, node, saved.ServeOptions{}, saved.Implement(rovers, robotapi.RobotMethods, openRover)); err != nil {
			log.Fatal(err)
		}

		robot := rovers.At(node, "spirit")
		if err := robot.Move(ctx, 5); err != nil {
			log.Fatal(err)
		}
		fmt.Println(robot.Position(ctx))
	}
	run()
	run()
	// Output:
	// 5 <nil>
	// 10 <nil>
}
