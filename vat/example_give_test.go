package vat_test

import (
	"context"
	"fmt"
	"log"

	"github.com/vatwork/vatwork/examples/game/gameapi"
	"github.com/vatwork/vatwork/vat"
)

// A friendly is a match that reports its end.
type friendly struct {
	gameapi.MatchServer
	ended chan<- string
}

func (f friendly) Shutdown() { f.ended <- "The match has stopped." }

// A factory spawns an actor, which stops when its caller releases it. The caller may be on another node.
func ExampleGive() {
	v, err := vat.New(vat.Config{}) // or node.Vat()
	if err != nil {
		log.Fatal(err)
	}
	defer v.Close()
	ended := make(chan string, 1)
	arena := gameapi.ArenaFunc(func(ctx context.Context, name string) (gameapi.Match, error) {
		m, err := vat.SpawnActor[gameapi.Match](v, gameapi.MatchMethods,
			func(context.Context, vat.Actor) (gameapi.MatchServer, error) { return friendly{ended: ended}, nil }, vat.Named(name))
		return vat.Give(ctx, m), err
	})

	ctx := context.Background()
	match := arena.Open(ctx, "final")
	fmt.Println(match.Resolve(ctx))
	match.Release()
	fmt.Println(<-ended)
	// Output:
	// <nil>
	// The match has stopped.
}
