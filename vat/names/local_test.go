package names_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
)

// TestLocalDirectory publishes a new object in the directory of a registry in the same program, and looks it up.
func TestLocalDirectory(t *testing.T) {
	memory := transport.NewMemory()
	registry := names.New(names.Config{ID: "plain:node", Name: "node"})
	node := must(vat.New(vat.Config{Network: must(memory.Vat("node", transport.Config{})), OfferFor: registry.OfferFor}))
	defer kernel.Of(node).Abort()
	defer registry.Close()
	registry.Start(node)
	local := registry.Local()
	defer local.Release()

	if err := names.Publish(t.Context(), local, "greeter", greeting.NewGreeter(greeter{})); err != nil {
		t.Fatal(err)
	}
	found, err := names.Lookup[greeting.Greeter](t.Context(), local, "greeter")
	if err != nil {
		t.Fatal(err)
	}
	if text, err := found.Greet(t.Context(), "world"); text != "Hello, world!" || err != nil {
		t.Errorf("Greet() = %q, %v", text, err)
	}
}

// TestLocalDirectoryClosed calls the directory of a registry that was closed before Start.
func TestLocalDirectoryClosed(t *testing.T) {
	registry := names.New(names.Config{ID: "plain:node", Name: "node"})
	registry.Close()
	local := registry.Local()
	defer local.Release()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if _, err := names.Describe(ctx, local, "greeter"); err == nil || !strings.Contains(err.Error(), "the node is closing") {
		t.Errorf("Describe() = %v, want that the node is closing", err)
	}
}
