package vat_test

import (
	"context"
	"fmt"
	"hash/crc32"
	"log"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

// A hashRouter sends all calls for one name to the same child.
type hashRouter struct{ windows []greeting.Greeter }

func newHashRouter(_ context.Context, self vat.Actor) (greeting.GreeterServer, error) {
	var r hashRouter
	for i := range 3 {
		w, err := vat.SpawnActor[greeting.Greeter](self, greeting.GreeterMethods,
			func(context.Context, vat.Actor) (greeting.GreeterServer, error) {
				return ticketWindow{i, map[string]int{}}, nil
			})
		if err != nil {
			return nil, err
		}
		r.windows = append(r.windows, w)
	}
	return r, nil
}

// Greet ends in a tail call, so the router doesn't wait for the child.
func (r hashRouter) Greet(ctx context.Context, name string) (string, error) {
	i := crc32.ChecksumIEEE([]byte(name)) % uint32(len(r.windows))
	return r.windows[i].Greet(vat.Tail(ctx), name)
}

// A ticketWindow counts the visits of its share of the names.
type ticketWindow struct {
	number int
	visits map[string]int
}

func (w ticketWindow) Greet(_ context.Context, name string) (string, error) {
	w.visits[name]++
	return fmt.Sprintf("%s: visit %d at window %d", name, w.visits[name], w.number), nil
}

// A router picks a child by the hash of a key. Unlike in a pool from SpawnPool, the calls for one key share their state, and stay
// in order. To spread keys over a cluster, use the durable objects of package saved.
func Example_routerByHash() {
	v, err := vat.New(vat.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer v.Close()
	router, err := vat.SpawnActor[greeting.Greeter](v, greeting.GreeterMethods, newHashRouter)
	if err != nil {
		log.Fatal(err)
	}
	defer router.Release()
	for _, name := range []string{"Alice", "Bob", "Alice"} {
		fmt.Println(router.Greet(context.Background(), name))
	}
	// Output:
	// Alice: visit 1 at window 1 <nil>
	// Bob: visit 1 at window 2 <nil>
	// Alice: visit 2 at window 1 <nil>
}
