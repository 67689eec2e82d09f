package saved_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/robot/robotapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

type parkedRobot struct {
	robotapi.RobotServer
	meters int32
}

func (r parkedRobot) Position(context.Context) (int32, error) { return r.meters, nil }

// serveRobots starts a node with a store of robots.
func serveRobots(ctx context.Context) (robots *saved.PlainKind[robotapi.Recipe], end func()) {
	folder, err := os.MkdirTemp("", "vw")
	if err != nil {
		log.Fatal(err)
	}
	node, err := vatwork.Start(ctx, vatwork.Config{Name: "carol", Data: folder, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		log.Fatal(err)
	}
	robots = saved.KindOf("robot", robotapi.RobotMethods, func(_ context.Context, r robotapi.Recipe) (robotapi.RobotServer, error) {
		return parkedRobot{meters: r.Meters}, nil
	})
	store, err := saved.Open(ctx, node, saved.Options{}, robots)
	if err != nil {
		log.Fatal(err)
	}
	return robots, func() { _ = errors.Join(node.Close(), store.Close(), os.RemoveAll(folder)) }
}

// A contractor gets a link to one robot, read-only, for ten minutes.
func ExampleDial() {
	ctx := context.Background()
	robots, end := serveRobots(ctx)
	defer end()
	uri, err := robots.Save(ctx, robotapi.Recipe{Meters: 7},
		saved.Only(robotapi.ViewMethods), saved.Expires(time.Now().Add(10*time.Minute)), saved.Label("contractor"))
	if err != nil {
		log.Fatal(err)
	}

	view, client, err := saved.Dial[robotapi.View](ctx, uri) // in the contractor's program
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	fmt.Println(view.Position(ctx))
	fmt.Println(errors.Is(robotapi.Robot(view).Move(ctx, 1), vat.Forbidden))
	// Output:
	// 7 <nil>
	// true
}
