package vat_test

import (
	"context"
	"fmt"
	"log/slog"

	"capnproto.org/go/capnp/v3/schemas"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// slowHost reports each call on asked, and answers after a signal on mayAnswer.
type slowHost struct{ asked, mayAnswer chan struct{} }

func (h slowHost) Greet(context.Context, string) (string, error) {
	h.asked <- struct{}{}
	<-h.mayAnswer
	return "", nil
}

func ExampleVat_Tree() {
	memory := transport.NewMemory()
	start := func(name string, offer func(*vat.Vat) (ref.Object, error)) *vat.Vat {
		network, err := memory.Vat(name, transport.Config{})
		if err != nil {
			panic(err)
		}
		v, err := vat.New(vat.Config{Network: network, Directory: memory, OfferBy: offer, Logger: slog.New(slog.DiscardHandler),
			Schemas: []func(*schemas.Registry){greeting.RegisterSchema}}) // for the names of methods
		if err != nil {
			panic(err)
		}
		return v
	}
	h := slowHost{make(chan struct{}), make(chan struct{})}
	bob := start("bob", func(v *vat.Vat) (ref.Object, error) {
		return vat.SpawnActor[greeting.Greeter](v, greeting.GreeterMethods,
			func(context.Context, vat.Actor) (greeting.GreeterServer, error) { return h, nil })
	})
	defer bob.Close()
	alice := start("alice", nil)
	defer alice.Close()

	greeter := vat.Bootstrap[greeting.Greeter](context.Background(), alice, bob.ID())
	if err := greeter.Resolve(context.Background()); err != nil {
		panic(err)
	}
	go greeter.Greet(context.Background(), "")
	<-h.asked
	tree := bob.Tree()
	tree.Children[1].Running[0].Age = 0 // to keep the output the same
	fmt.Print(tree)
	fmt.Print(alice.Tree())
	close(h.mayAnswer)
	// Output:
	// vat  open
	// ├── session/alice  open
	// │   ├── transport  0 bytes queued
	// │   ├── answer/0.1  running greeting.capnp:Greeter.greet
	// │   └── export/0.2  settled, 1 references
	// └── object/1  serving, mailbox 1
	//       held by alice
	//       call/1 has run greeting.capnp:Greeter.greet for 0s
	// vat  open
	// └── session/bob  open
	//     ├── transport  0 bytes queued
	//     ├── question/0.1  asked greeting.capnp:Greeter.greet
	//     └── import/0.2  settled, 1 references
}
