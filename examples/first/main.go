// Command first runs a supervised actor, without a schema or a network.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/vatwork/vatwork/vat"
)

type counter struct{ n int }

func newCounter(context.Context, vat.Actor) (*counter, error) { return new(counter), nil }

func (c *counter) add(context.Context) error          { c.n++; return nil }
func (c *counter) total(context.Context) (int, error) { return c.n, nil }

func main() {
	ctx := context.Background()
	v, err := vat.New(vat.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer v.Close() // runs the messages that are still queued
	c, err := vat.SpawnPrivate(v, newCounter)
	if err != nil {
		log.Fatal(err)
	}
	_ = vat.Tell(ctx, c, (*counter).add)           // doesn't wait
	fmt.Println(vat.Ask(ctx, c, (*counter).total)) // prints 1 <nil>
}
