package vat_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

const idleTimeout = 10 * time.Millisecond

var errIdle = errors.New("nobody has called for a while")

// A kiosk closes when its visitors stay away.
type kiosk struct {
	self       vat.Actor
	cancelStop func()
}

// touch restarts the idle timer. Call it in each method, and in the constructor if the first call may never come.
func (k *kiosk) touch() (err error) {
	if k.cancelStop != nil {
		k.cancelStop() // works even if the timer is already in the mailbox
	}
	k.cancelStop, err = k.self.After(idleTimeout, func(context.Context) { k.self.Stop(errIdle) })
	return err
}

func (k *kiosk) Greet(_ context.Context, name string) (string, error) {
	return "Hello, " + name + "!", k.touch()
}

// An actor stops when it is idle, even though somebody still holds it, as with a receive timeout. Durable objects need no such
// code: they are deactivated when idle, and the next call activates them again.
func ExampleActor_Stop_whenIdle() {
	v, err := vat.New(vat.Config{Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		log.Fatal(err)
	}
	defer v.Close()
	k, err := vat.SpawnActor[greeting.Greeter](v, greeting.GreeterMethods,
		func(_ context.Context, self vat.Actor) (greeting.GreeterServer, error) {
			return &kiosk{self: self}, nil
		})
	if err != nil {
		log.Fatal(err)
	}

	ctx := context.Background()
	stopped := vat.Watch(ctx, v, k)
	fmt.Println(k.Greet(ctx, "Alice"))
	fmt.Println("idle:", errors.Is(<-stopped, errIdle))
	_, err = k.Greet(ctx, "Bob")
	fmt.Println("stopped:", errors.Is(err, vat.Stopped))
	// Output:
	// Hello, Alice! <nil>
	// idle: true
	// stopped: true
}
