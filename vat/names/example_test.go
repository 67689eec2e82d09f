package names_test

import (
	"context"
	"fmt"
	"log"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

type greeter struct{}

func (greeter) Greet(_ context.Context, name string) (string, error) {
	return "Hello, " + name + "!", nil
}

// publishAndFind publishes a greeter at a node. Then it looks the greeter up, which any other vat could do at any other
// node, and calls it.
func publishAndFind(ctx context.Context, v *vat.Vat, node transport.VatID) (string, error) {
	directory := names.Directory(v.Bootstrap(ctx, node))
	defer directory.Release()
	if err := names.Publish(ctx, directory, "greeter", greeting.NewGreeter(greeter{})); err != nil {
		return "", err
	}
	found, err := names.Lookup[greeting.Greeter](ctx, directory, "greeter")
	if err != nil {
		return "", err
	}
	return found.Greet(ctx, "world") // goes to the greeter's host
}

// A node with a directory, and a vat that publishes something and finds it. `vatnode run` starts such a node in a
// cluster.
func Example() {
	memory := transport.NewMemory()
	start := func(name string, cfg vat.Config) *vat.Vat {
		cfg.Network, cfg.Directory = must(memory.Vat(name, transport.Config{Name: name})), memory
		return must(vat.New(cfg))
	}
	registry := names.New(names.Config{ID: "plain:node", Name: "node"})
	node := start("node", vat.Config{OfferFor: registry.OfferFor})
	defer node.Close()
	defer registry.Close()
	registry.Start(node) // in a cluster, its callbacks call registry.Joined and registry.Departed

	guest := start("guest", vat.Config{})
	defer guest.Close()
	fmt.Println(must(publishAndFind(context.Background(), guest, node.ID())))
	// Output: Hello, world!
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
