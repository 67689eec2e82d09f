package control

import (
	"testing"

	released "github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// TestGreeter calls the greeter through its own interface, and through the interface that released
// programs use.
func TestGreeter(t *testing.T) {
	network, err := transport.NewMemory().Vat("host", transport.Config{})
	if err != nil {
		t.Fatal(err)
	}
	v, err := vat.New(vat.Config{Network: network})
	if err != nil {
		t.Fatal(err)
	}
	defer kernel.Of(v).Abort()
	g, err := spawnGreeter(v, "alice")
	if err != nil {
		t.Fatal(err)
	}
	const want = "Hello, world! This is alice."
	if text, err := g.Greet(t.Context(), "world"); text != want || err != nil {
		t.Errorf("Greet() = %q, %v, want %q", text, err, want)
	}
	old := vat.FromClient[released.Greeter](v, vat.ToClient(v, g))
	if text, err := old.Greet(t.Context(), "world"); text != want || err != nil {
		t.Errorf("Greet() of the released interface = %q, %v, want %q", text, err, want)
	}
}
