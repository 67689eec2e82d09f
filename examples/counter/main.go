// Command counter runs one of three nodes: carol hosts an actor, bob hands it out, and alice calls it. Start them in that order.
// Flags follow the name, and "carol --help" lists them.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/settings"
	"github.com/vatwork/vatwork/vat"
)

//go:generate go run github.com/vatwork/vatwork/cmd/vatgen counter.capnp

// project separates this program's cluster from those of other programs.
const project = "counter"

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
	c, err := vat.SpawnActor[Counter](node.Vat(), CounterMethods, newCounter, vat.Named("counter"))
	if err != nil {
		return err
	}
	return vatwork.Publish(ctx, node, "counter", c, vatwork.WithSchema(RegisterSchema))
}

// bob passes Carol's counter to whoever asks for it.
func bob(ctx context.Context, node *vatwork.Node) error {
	return vatwork.Publish(ctx, node, "broker", BrokerFunc(func(ctx context.Context) (Counter, error) {
		c, err := vatwork.Lookup[Counter](ctx, node, "counter")
		return vat.Give(ctx, c), err // Bob doesn't keep it.
	}), vatwork.WithSchema(RegisterSchema))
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
	const usage = "usage: counter alice|bob|carol [flags]"
	roles := map[string]func(context.Context, *vatwork.Node) error{"alice": alice, "bob": bob, "carol": carol}
	if len(os.Args) < 2 || roles[os.Args[1]] == nil {
		log.Fatal(usage)
	}
	name := os.Args[1]
	cfg := settings.Parse(vatwork.Config{Cluster: project, Name: name, Data: "data/" + name})
	if flag.NArg() > 1 {
		log.Fatal(usage)
	}
	if err := createData(cfg.Data); err != nil {
		log.Fatal(err)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	node, err := vatwork.Start(ctx, cfg)
	if err != nil {
		log.Fatal(err)
	}
	if err := roles[name](ctx, node); err != nil {
		log.Fatal(errors.Join(err, node.Close()))
	}
	if name == "alice" {
		stop() // Alice is done. The others serve until they get a signal.
	}
	if err := node.Run(ctx); err != nil {
		log.Fatal(err)
	}
}

// createData creates a new data directory so that Git ignores it, because the node keeps its private key there.
func createData(dir string) error {
	if _, err := os.Stat(dir); dir == "" || err == nil {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, ".gitignore"), []byte("*\n"), 0o600)
}
