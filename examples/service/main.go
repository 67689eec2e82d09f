// Command service serves a greeter until it is stopped. Other programs, such as the one in client, find it by its name.
//
// Its node has the settings of "vatnode run": flags, variables such as VATNODE_LISTEN, and the file of --config. The program's own
// flag --greeting can also be set in these three ways.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"os/signal"
	"syscall"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/settings"
)

type greeter struct{ greeting string }

func (g greeter) Greet(_ context.Context, name string) (string, error) {
	return g.greeting + ", " + name + ", from the service!", nil
}

func main() {
	text := flag.String("greeting", "Hello", "the first word of each answer")
	cfg := settings.Parse(vatwork.Config{Name: "service", Data: "data/service"})
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	// Canceled means that the signal came before Run. That is no failure.
	if err := serve(ctx, cfg, greeter{*text}); err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

func serve(ctx context.Context, cfg vatwork.Config, g greeter) error {
	node, err := vatwork.Start(ctx, cfg)
	if err != nil {
		return err
	}
	published := greeting.NewGreeter(g)
	if err := vatwork.Publish(ctx, node, "greeter", published, vatwork.WithSchema(greeting.RegisterSchema)); err != nil {
		return errors.Join(err, node.Close())
	}
	return node.Run(ctx)
}
