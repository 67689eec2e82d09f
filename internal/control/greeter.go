package control

import (
	"context"

	"github.com/vatwork/vatwork/vat"
)

type greeter struct{ node string }

// Greet implements GreeterServer.
func (g greeter) Greet(_ context.Context, name string) (string, error) {
	return "Hello, " + name + "! This is " + g.node + ".", nil
}

// spawnGreeter makes a greeter, which tells its callers the name of its node.
func spawnGreeter(v *vat.Vat, node string) (Greeter, error) {
	return vat.Spawn[Greeter](v, GreeterMethods, func() GreeterServer { return greeter{node} })
}
