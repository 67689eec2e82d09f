// Command counter runs one of three nodes: carol hosts an actor, bob hands it out, and alice calls it. Start them in that order.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/vat"
)

// A counter handles one call at a time, so it needs no mutex.
type counter struct{ total int32 }

func (c *counter) Add(_ context.Context, n int32) (int32, error) {
	if n < 0 {
		panic("negative number") // a deliberate bug
	}
	c.total += n
	return c.total, nil
}

func newCounter(context.Context, vat.Actor) (CounterServer, error) { return new(counter), nil }

// carol hosts a supervised counter. After a panic, newCounter runs again.
func carol(ctx context.Context, node *vatwork.Node) error {
	c, err := vat.SpawnActor[Counter](node.Vat(), CounterMethods, newCounter)
	if err != nil {
		return err
	}
	return vatwork.Publish(ctx, node, "counter", c, vatwork.WithSchema(RegisterSchema))
}

// bob passes Carol's counter to whoever asks for it.
func bob(ctx context.Context, node *vatwork.Node) error {
	return vatwork.Publish(ctx, node, "broker", BrokerFunc(func(ctx context.Context) (Counter, error) {
		return vatwork.Lookup[Counter](ctx, node, "counter")
	}))
}

// alice gets the counter from Bob. After the handoff, her calls go straight to Carol.
func alice(ctx context.Context, node *vatwork.Node) error {
	c := vatwork.Find[Broker](node, "broker").Counter(ctx)
	if err := c.Resolve(ctx); err != nil { // waits until the handoff is complete
		return err
	}
	for range 3 {
		fmt.Println(c.Add(ctx, 1))
		time.Sleep(time.Second)
	}
	return nil
}

func main() {
	roles := map[string]func(context.Context, *vatwork.Node) error{"alice": alice, "bob": bob, "carol": carol}
	if len(os.Args) != 2 || roles[os.Args[1]] == nil {
		log.Fatal("usage: counter alice|bob|carol")
	}
	name := os.Args[1]
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	node, err := vatwork.Start(ctx, vatwork.Config{Name: name, Data: "data/" + name})
	if err != nil {
		log.Fatal(err)
	}
	if err := roles[name](ctx, node); err != nil {
		log.Fatal(err)
	}
	if name == "alice" {
		stop() // Alice is done. The others serve until they get a signal.
	}
	if err := node.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
