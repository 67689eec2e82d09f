// Command objects shows an object that is an actor of its vat. It calls itself, panics, restarts,
// and stops after too many panics. Its callers get an error for each panic, and Watch reports when
// it has stopped.
package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"strings"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// greeter counts its greetings. It needs no lock, because its calls run one at a time.
type greeter struct{ count int }

func (g *greeter) Greet(ctx context.Context, name string) (string, error) {
	if first, second, both := strings.Cut(name, " and "); both {
		return g.greetBoth(ctx, first, second)
	}
	if name == "" {
		panic("no name")
	}
	g.count++
	return fmt.Sprintf("Hello, %s! You are number %d.", name, g.count), nil
}

// greetBoth calls its own object twice. Without vat.Go, that would deadlock.
// After vat.Go, it needs a lock to use g's fields.
func (g *greeter) greetBoth(ctx context.Context, first, second string) (string, error) {
	vat.Go(ctx)
	self := vat.Self[greeting.Greeter](ctx)
	one, err := self.Greet(ctx, first)
	if err != nil {
		return "", err
	}
	two, err := self.Greet(ctx, second)
	return one + " " + two, err
}

// spawn starts a greeter. It restarts after a panic, and stops if it panics three times in a
// minute.
func spawn(v *vat.Vat) (greeting.Greeter, error) {
	return vat.SpawnActor[greeting.Greeter](v, greeting.GreeterMethods,
		func(context.Context, vat.Actor) (greeting.GreeterServer, error) { return new(greeter), nil },
		vat.Named("greeter"),
		vat.Supervised(actors.Policy{Restarts: 2, Within: time.Minute}),
		vat.Admitting(actors.Admission{Calls: 100}))
}

func main() {
	network := must(transport.NewMemory().Vat("example", transport.Config{}))
	quiet := slog.New(slog.DiscardHandler) // the default logger prints the stack of each panic
	v := must(vat.New(vat.Config{Network: network, Logger: quiet}))
	defer v.Close()
	g := must(spawn(v))

	ctx := context.Background()
	stopped := vat.Watch(ctx, v, g)
	for _, name := range []string{"Alice", "Bob and Carol", "", "Dave", "", "", "Erin"} {
		text, err := g.Greet(ctx, name)
		if err != nil {
			text = "error: " + err.Error()
		}
		fmt.Printf("%q: %s\n", name, text)
	}
	fmt.Println("stopped:", <-stopped)
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
