package vat_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// An exchange has subscribers. It needs no lock, because it is an actor.
type exchange struct {
	vat         *vat.Vat
	subscribers []ticker.Subscriber
	changed     chan int // gets the number of subscribers
}

func (x *exchange) Subscribe(ctx context.Context, s ticker.Subscriber) error {
	x.subscribers = append(x.subscribers, s)
	x.changed <- len(x.subscribers)

	self, lost := vat.ActorOf(ctx), vat.Watch(context.Background(), x.vat, s)
	go func() {
		<-lost
		self.Do(func() { x.remove(s) })
	}()
	return nil
}

func (x *exchange) remove(s ticker.Subscriber) {
	x.subscribers = slices.DeleteFunc(x.subscribers, func(other ticker.Subscriber) bool { return other == s })
	x.changed <- len(x.subscribers)
}

// subscriber gets prices.
type subscriber struct{}

func (subscriber) Update(context.Context, uint32) error { return nil }

// A subscriber is removed when its vat is gone.
func ExampleActorOf() {
	memory := transport.NewMemory()
	start := func(name string, offer func(*vat.Vat) (ref.Object, error)) *vat.Vat {
		network, err := memory.Vat(name, transport.Config{})
		if err != nil {
			panic(err)
		}
		v, err := vat.New(vat.Config{Network: network, Directory: memory, OfferBy: offer, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			panic(err)
		}
		return v
	}
	changed := make(chan int, 1)
	server := start("server", func(v *vat.Vat) (ref.Object, error) {
		return vat.SpawnActor[ticker.Ticker](v, ticker.TickerMethods, func(context.Context, vat.Actor) (ticker.TickerServer, error) {
			return &exchange{vat: v, changed: changed}, nil
		})
	})
	defer server.Close()

	client := start("client", nil)
	remote := vat.Bootstrap[ticker.Ticker](context.Background(), client, server.ID())
	if err := remote.Subscribe(context.Background(), ticker.NewSubscriber(subscriber{})); err != nil {
		panic(err)
	}
	fmt.Println("subscribers:", <-changed)
	client.Close()
	fmt.Println("subscribers:", <-changed)
	// Output:
	// subscribers: 1
	// subscribers: 0
}
