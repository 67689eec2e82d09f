package vatwork_test

import (
	"context"
	"fmt"
	"log"
	"slices"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/game/gameapi"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

type idleMatch struct{ gameapi.MatchServer }

// newArena returns a factory that spawns matches on node.
func newArena(node *vatwork.Node) gameapi.Arena {
	return gameapi.ArenaFunc(func(ctx context.Context, name string) (gameapi.Match, error) {
		m, err := vat.SpawnActor[gameapi.Match](node.Vat(), gameapi.MatchMethods,
			func(context.Context, vat.Actor) (gameapi.MatchServer, error) { return idleMatch{}, nil }, vat.Named(name))
		return vat.Give(ctx, m), err
	})
}

// A placer is an actor that counts the running matches on each node.
type placer struct {
	self    vat.Actor
	node    *vatwork.Node
	running map[string]int
	ended   chan<- string
}

func (p *placer) open(ctx context.Context, name string) (gameapi.Match, error) {
	arenas, err := vatwork.Members[gameapi.Arena](ctx, p.node, "arena")
	if len(arenas) == 0 { // A partial list comes with an error, but will do.
		return gameapi.Match{}, err
	}
	best := slices.MinFunc(arenas, func(a, b names.Member[gameapi.Arena]) int { return p.running[a.HolderName] - p.running[b.HolderName] })
	m := best.Object.Open(ctx, name)
	if err := m.Resolve(ctx); err != nil {
		return m, err
	}
	fmt.Println(name, "runs on", best.HolderName)
	p.running[best.HolderName]++
	_, err = vat.Monitor(p.self, m, func(context.Context, error) { // also runs if the node is lost
		p.running[best.HolderName]--
		p.ended <- name
	})
	return m, err
}

// Each new actor is placed on the least busy node. If several programs place actors, give the factory a method that returns its
// load, and compare that instead.
func ExampleMembers_leastBusy() {
	ctx := context.Background()
	var node *vatwork.Node
	for _, name := range []string{"east", "west"} {
		var end func()
		node, end = start(vatwork.Config{Name: name})
		defer end()
		if err := vatwork.Publish(ctx, node, "arena", newArena(node), vatwork.InGroup()); err != nil {
			log.Fatal(err)
		}
	}
	ended := make(chan string, 4)
	p, err := vat.SpawnPrivate(node.Vat(), func(_ context.Context, self vat.Actor) (*placer, error) {
		return &placer{self, node, map[string]int{}, ended}, nil
	})
	if err != nil {
		log.Fatal(err)
	}
	open := func(name string) gameapi.Match {
		m, err := vat.Ask(ctx, p, func(p *placer, ctx context.Context) (gameapi.Match, error) { return p.open(ctx, name) })
		if err != nil {
			log.Fatal(err)
		}
		return m
	}

	first, second := open("first"), open("second")
	defer first.Release()
	second.Release()
	fmt.Println(<-ended, "has ended")
	defer open("third").Release()
	// Output:
	// first runs on east
	// second runs on west
	// second has ended
	// third runs on west
}
