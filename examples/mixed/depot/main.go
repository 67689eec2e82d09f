// Command depot runs an unchanged protoactor-go actor on a node, until it gets a signal.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os/signal"
	"syscall"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/settings"
	"github.com/vatwork/vatwork/vat"
)

type delivery struct{ crates int }

type depot struct{ crates int }

func (d *depot) Receive(ctx actor.Context) {
	switch msg := ctx.Message().(type) {
	case delivery:
		d.crates += msg.crates
	case *actor.Stopping:
		fmt.Println(ctx.Self().Id, "closes with", d.crates, "crates")
	}
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	node, err := vatwork.Start(ctx, settings.Parse(vatwork.Config{Name: "depot", Data: "data/depot"}))
	if err != nil {
		log.Fatal(err)
	}
	if err := serve(ctx, node); err != nil {
		log.Fatal(err)
	}
}

func serve(ctx context.Context, node *vatwork.Node) error {
	system := node.Vat().ActorSystem() // was actor.NewActorSystem()
	props := actor.PropsFromProducer(func() actor.Actor { return new(depot) })
	pid, err := vat.SpawnPropsNamed(node.Vat(), props, "depot") // was system.Root.SpawnNamed(props, "depot")
	if err != nil {
		return errors.Join(err, node.Close())
	}
	system.Root.Send(pid, delivery{crates: 3})
	return node.Run(ctx)
}
