package vat_test

import (
	"context"
	"fmt"
	"log"

	"github.com/vatwork/vatwork/vat"
)

// A priceTag shows a price that takes long to fetch.
type priceTag struct {
	self    vat.Actor
	fetch   func(context.Context) (int, error)
	text    string
	updated chan<- struct{}
}

// Refresh returns at once. The goroutine must not touch the actor's state, so it passes its result to Do.
func (p *priceTag) Refresh(context.Context) error {
	go func() {
		price, err := p.fetch(p.self.Context()) // The method's context ends too early.
		p.self.Do(func() { p.fetched(price, err) })
	}()
	return nil
}

func (p *priceTag) fetched(price int, err error) {
	if err == nil {
		p.text = fmt.Sprint("$", price)
	}
	p.updated <- struct{}{}
}

func (p *priceTag) Text(context.Context) (string, error) { return p.text, nil }

// An actor does slow work on a goroutine, and gets the result like a message, as with Akka's pipeToSelf. It serves other calls
// meanwhile. If the instance stops or restarts first, the work is canceled, and its result is dropped.
func ExampleActor_Do_pipeToSelf() {
	v, err := vat.New(vat.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer v.Close()
	prices, updated := make(chan int), make(chan struct{})
	fetch := func(context.Context) (int, error) { return <-prices, nil } // stands for an HTTP request
	tag, err := vat.SpawnPrivate(v, func(_ context.Context, self vat.Actor) (*priceTag, error) {
		return &priceTag{self: self, fetch: fetch, text: "unknown", updated: updated}, nil
	})
	if err != nil {
		log.Fatal(err)
	}

	ctx := context.Background()
	if err := vat.Tell(ctx, tag, (*priceTag).Refresh); err != nil {
		log.Fatal(err)
	}
	fmt.Println(vat.Ask(ctx, tag, (*priceTag).Text))
	prices <- 42
	<-updated
	fmt.Println(vat.Ask(ctx, tag, (*priceTag).Text))
	// Output:
	// unknown <nil>
	// $42 <nil>
}
