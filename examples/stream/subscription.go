package main

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log"
	"sync"

	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/vat"
)

// exchange serves the interface Ticker.
type exchange struct {
	mu          sync.Mutex
	price       uint32
	subscribers map[chan uint32]bool // each channel holds the next price for a subscriber
}

// Subscribe runs as long as the subscription: until the client cancels the call or is lost, or the
// server shuts down.
func (x *exchange) Subscribe(ctx context.Context, subscriber ticker.Subscriber) error {
	ctx = vat.GoUntilShutdown(ctx) // lets other clients subscribe concurrently
	prices, err := x.add()
	if err != nil {
		return err
	}
	defer x.remove(prices)
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case price := <-prices:
			if err := subscriber.Update(ctx, price); err != nil {
				return err
			}
		}
	}
}

func (x *exchange) add() (chan uint32, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.subscribers) == 1000 {
		return nil, errors.New("too many subscribers")
	}
	prices := make(chan uint32, 1)
	prices <- x.price
	x.subscribers[prices] = true
	return prices, nil
}

func (x *exchange) remove(prices chan uint32) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.subscribers, prices)
}

// publish does not wait. A busy subscriber gets only the latest price next.
func (x *exchange) publish(price uint32) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.price = price
	for prices := range x.subscribers {
		select {
		case <-prices: // replaces a price that was not sent yet
		default:
		}
		prices <- price
	}
}

// subscribe starts a client of server. next waits for a price, and end ends the subscription. A client that does nothing else can
// write "for price, err := range vat.Receive(...)".
func subscribe(ctx context.Context, server *vat.Vat, name string) (next func() uint32, end func()) {
	client := start(name, vat.Config{})
	remote := vat.Bootstrap[ticker.Ticker](ctx, client, server.ID(), server.Addrs()...)
	prices, stop := iter.Pull2(vat.Receive(ctx, remote.Subscribe, ticker.SubscriberFunc))
	next = func() uint32 {
		price, err, _ := prices()
		return must(price, err)
	}
	return next, func() { stop(); client.Close() }
}

// followPrices runs a server that notifies subscribers of new prices. A subscriber is an object of a client, which the client passes to
// the server.
func followPrices(ctx context.Context) {
	x := &exchange{price: 100, subscribers: map[chan uint32]bool{}}
	server := start("server", vat.Config{Offer: ticker.NewTicker(x)})
	quick, end := subscribe(ctx, server, "alice")
	defer end()
	slow, end := subscribe(ctx, server, "bob")
	defer end()

	fmt.Println("Alice gets", quick())
	fmt.Println("Bob gets", slow())
	for _, price := range []uint32{101, 102, 103} {
		x.publish(price)
		fmt.Println("Alice gets", quick()) // and does not wait for Bob, who is busy
	}
	fmt.Println("Bob gets", slow())
	if err := server.Shutdown(ctx); err != nil { // ends the subscriptions
		log.Fatal(err)
	}
}
