package command

import (
	"context"
	"errors"
	"fmt"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/schema/dynamic"
	"github.com/vatwork/vatwork/vat/ref"
)

// ofCommand is the name of a capability that the command itself hosts. The object prints its calls.
const ofCommand = "-"

// newCallback returns an object that implements an interface and prints its calls. The caller must release it.
func (x *caller) newCallback(schemas *dynamic.Schemas, of types.Branded) (ref.Ref, error) {
	if of.ID == 0 {
		return ref.Ref{}, errors.New("--watch: the schema does not say which interface it needs")
	}
	methods, err := schemas.Methods([]types.Branded{of})
	if err != nil {
		return ref.Ref{}, err
	}
	all := make([]ref.Method, len(methods))
	for i, m := range methods {
		all[i] = ref.Handle(&m.Method, func(ctx context.Context, c *ref.Incoming) error { return x.printCall(ctx, m, c) })
	}
	x.callbacks.Add(1)
	return ref.New(all, unusedCallback{x}), nil
}

// printCall prints the method and the parameters of a call to a callback. The results are empty.
func (x *caller) printCall(ctx context.Context, m dynamic.Method, c *ref.Incoming) error {
	schemas, unlock := x.lock(ctx)
	defer unlock()
	text, err := schemas.Call(m, c.Params().Raw())
	if err != nil {
		return err
	}
	size, err := schemas.SizeOfResults(m)
	if err != nil {
		return err
	}
	if err := c.Results(size, 0).Err(); err != nil {
		return err
	}
	_, err = fmt.Fprintf(x.out, "%s\n", text)
	return err
}

// An unusedCallback is notified when nobody can call a callback anymore.
type unusedCallback struct{ *caller }

// Shutdown implements server.Shutdowner.
func (u unusedCallback) Shutdown() { u.callbacks.Done() }
