package command

import (
	"context"
	"errors"
	"fmt"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/schema/dynamic"
)

// ofCommand is the name of a capability that the command itself hosts. The object prints its calls.
const ofCommand = "-"

// newCallback returns an object that implements an interface and prints its calls.
func (x *caller) newCallback(schemas *dynamic.Schemas, of types.Branded) (capnp.Client, error) {
	if of.ID == 0 {
		return capnp.Client{}, errors.New("--watch: the schema does not say which interface it needs")
	}
	methods, err := schemas.Methods([]types.Branded{of})
	if err != nil {
		return capnp.Client{}, err
	}
	all := make([]server.Method, len(methods))
	for i, m := range methods {
		all[i] = server.Method{Method: m.Method, Impl: func(ctx context.Context, c *server.Call) error { return x.printCall(ctx, m, c) }}
	}
	x.callbacks.Add(1)
	return capnp.NewClient(server.New(all, nil, unusedCallback{x})), nil
}

// printCall prints the method and the parameters of a call to a callback. The results are empty.
func (x *caller) printCall(ctx context.Context, m dynamic.Method, c *server.Call) error {
	schemas, unlock := x.lock(ctx)
	defer unlock()
	text, err := schemas.Call(m, c.Args())
	if err != nil {
		return err
	}
	size, err := schemas.SizeOfResults(m)
	if err != nil {
		return err
	}
	if _, err := c.AllocResults(size); err != nil {
		return err
	}
	_, err = fmt.Fprintf(x.out, "%s\n", text)
	return err
}

// An unusedCallback is notified when nobody can call a callback anymore.
type unusedCallback struct{ *caller }

// Shutdown implements server.Shutdowner.
func (u unusedCallback) Shutdown() { u.callbacks.Done() }
