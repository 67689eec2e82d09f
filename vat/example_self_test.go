package vat_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"strings"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

// An usher counts its greetings. It needs no lock, because its calls run one at a time.
type usher struct{ count int }

func newUsher(context.Context, vat.Actor) (greeting.GreeterServer, error) {
	return new(usher), nil
}

func (u *usher) Greet(ctx context.Context, name string) (string, error) {
	if first, second, both := strings.Cut(name, " and "); both {
		return u.greetBoth(ctx, first, second)
	}
	if name == "" {
		panic("no name")
	}
	u.count++
	return fmt.Sprintf("Hello, %s! You are number %d.", name, u.count), nil
}

// greetBoth calls its own object twice. Without vat.Go, that would deadlock.
// After vat.Go, it needs a lock to use u's fields.
func (u *usher) greetBoth(ctx context.Context, first, second string) (string, error) {
	vat.Go(ctx)
	self := vat.Self[greeting.Greeter](ctx)
	one, err := self.Greet(ctx, first)
	if err != nil {
		return "", err
	}
	two, err := self.Greet(ctx, second)
	return one + " " + two, err
}

// An actor calls itself.
func ExampleSelf() {
	v, err := vat.New(vat.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer v.Close()
	g, err := vat.SpawnActor[greeting.Greeter](v, greeting.GreeterMethods, newUsher)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(g.Greet(context.Background(), "Bob and Carol"))
	// Output: Hello, Bob! You are number 1. Hello, Carol! You are number 2. <nil>
}

// greetTogether sends both calls before it waits for their results. They arrive in this order.
func greetTogether(ctx context.Context, g greeting.Greeter) (one, two string, err error) {
	waitOne := vat.Start(ctx, func(ctx context.Context) (err error) { one, err = g.Greet(ctx, "Bob"); return err })
	waitTwo := vat.Start(ctx, func(ctx context.Context) (err error) { two, err = g.Greet(ctx, "Carol"); return err })
	err = errors.Join(waitOne(), waitTwo())
	return one, two, err
}

// One goroutine has two calls in flight.
func ExampleStart_twoCalls() {
	v, err := vat.New(vat.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer v.Close()
	g, err := vat.SpawnActor[greeting.Greeter](v, greeting.GreeterMethods, newUsher)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(greetTogether(context.Background(), g))
	// Output: Hello, Bob! You are number 1. Hello, Carol! You are number 2. <nil>
}

// An actor restarts with a new state after a panic, and stops after three panics in a minute. Its callers get an error for each panic,
// and Watch reports when it has stopped.
func ExampleWatch() {
	quiet := slog.New(slog.DiscardHandler) // The default logger prints the stack of each panic.
	v, err := vat.New(vat.Config{Logger: quiet})
	if err != nil {
		log.Fatal(err)
	}
	defer v.Close()
	g, err := vat.SpawnActor[greeting.Greeter](v, greeting.GreeterMethods, newUsher,
		vat.Named("greeter"), vat.Supervised(actors.Policy{Restarts: 2, Within: time.Minute}))
	if err != nil {
		log.Fatal(err)
	}

	ctx := context.Background()
	stopped := vat.Watch(ctx, v, g)
	for _, name := range []string{"Alice", "", "Dave", "", "", "Erin"} {
		text, err := g.Greet(ctx, name)
		if err != nil {
			text = "error: " + err.Error()
		}
		fmt.Printf("%q: %s\n", name, text)
	}
	fmt.Println("stopped:", <-stopped)
	// Output:
	// "Alice": Hello, Alice! You are number 1.
	// "": error: greeting.capnp:Greeter.greet: object/greeter panicked: no name
	// "Dave": Hello, Dave! You are number 1.
	// "": error: greeting.capnp:Greeter.greet: object/greeter panicked: no name
	// "": error: greeting.capnp:Greeter.greet: object/greeter panicked: no name
	// "Erin": error: greeting.capnp:Greeter.greet: object/greeter has stopped: 2 restarts within 1m0s, and again: no name
	// stopped: object/greeter has stopped: 2 restarts within 1m0s, and again: no name
}
