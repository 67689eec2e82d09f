package command

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/schema/dynamic"
	"github.com/vatwork/vatwork/vat/ref"
)

// A catalog has the schemas of the objects that a command uses: those in the file of --schema, and those that the vats of the objects tell.
type catalog struct {
	*query
	file    string          // of --schema, or ""
	imports []string        // of --import-path
	ofFile  []types.Branded // the interfaces in file

	mu      sync.Mutex // guards what follows, and the output of the command, because callbacks also print
	schemas dynamic.Schemas
	objects []ref.Ref // whose vats can be asked for schemas; borrowed
}

// readFile reads the file of --schema, if there is one.
func (c *catalog) readFile() error {
	if c.file == "" {
		return nil
	}
	request, err := readSchema(c.file, c.imports)
	if err != nil {
		return fmt.Errorf("--schema %s: %w", c.file, err)
	}
	interfaces, err := c.schemas.Add(request)
	if err != nil {
		return fmt.Errorf("--schema %s: want a file NAME.capnp, or what \"vatgen compile -o-\" writes: %w", c.file, err)
	}
	c.ofFile = types.Unbranded(interfaces)
	return nil
}

// identify returns the interfaces of an object, from its vat or else from --schema. Proxies accept any call, and report no
// interfaces.
func (c *catalog) identify(ctx context.Context, object ref.Ref) ([]types.Branded, error) {
	told, err := c.interfacesOf(ctx, object)
	if err != nil && !capnp.IsUnimplemented(err) {
		return nil, plain(err)
	}
	if err == nil {
		c.mu.Lock()
		c.objects = append(c.objects, object)
		c.mu.Unlock()
	}
	switch {
	case len(told) > 0:
		return types.Unbranded(told), nil
	case c.file == "":
		return nil, errors.New("the program of the object does not tell its interface: give --schema")
	case len(c.ofFile) == 0:
		return nil, fmt.Errorf("--schema %s: the file declares no interface: give the one with the interface of the object", c.file)
	}
	return c.ofFile, nil
}

// lock returns the schemas, for use until unlock. They fetch missing ones until --timeout. All share this time limit, because a vat can invent
// new ones forever.
func (c *catalog) lock(ctx context.Context) (schemas *dynamic.Schemas, unlock func()) {
	c.mu.Lock()
	ctx, cancel := c.bounded(ctx)
	c.schemas.Fetch = func(id uint64) (request []byte, err error) {
		err = fmt.Errorf("there is no schema for @%#x", id)
		for _, object := range c.objects {
			if request, err = fetch(ctx, object, id); err == nil {
				return request, nil
			}
		}
		return nil, fmt.Errorf("%w: give --schema, or register the schema on the host with WithSchema or Config.Schemas", err)
	}
	return &c.schemas, func() { cancel(); c.mu.Unlock() }
}

var (
	interfacesMethod = vatnet.Described_Methods(nil, nil)[0].Method
	schemaMethod     = vatnet.Described_Methods(nil, nil)[1].Method
)

// interfacesOf asks the vat of an object for the interfaces of the object.
func (c *catalog) interfacesOf(ctx context.Context, object ref.Ref) (all []uint64, err error) {
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	call := ref.Begin(ctx, object, &interfacesMethod, capnp.ObjectSize{}, 0)
	defer call.End()
	results := call.Wait()
	if err := results.Err(); err != nil {
		return nil, err
	}
	ids, err := vatnet.Described_interfaces_Results(results.Raw()).Ids()
	for i := range ids.Len() {
		all = append(all, ids.At(i))
	}
	return all, err
}

func fetch(ctx context.Context, from ref.Ref, id uint64) ([]byte, error) {
	call := ref.Begin(ctx, from, &schemaMethod, capnp.ObjectSize{DataSize: 8}, 0)
	vatnet.Described_schema_Params(call.Params().Raw()).SetId(id)
	defer call.End()
	results := call.Wait()
	return results.Data(0), plain(results.Err())
}
