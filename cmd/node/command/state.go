package command

import (
	"context"
	"encoding/json"
	"fmt"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/api/structid"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// lossyState describes a state that "vatnode saved show" can't print in full.
const lossyState = "the stored state has data that its JSON lacks, such as fields that are missing from the schema"

// decodeState returns an object's state as JSON. isExact reports whether encodeState restores all of its data from that JSON.
func (x *inspector) decodeState(ctx context.Context, of schema.Node, recipe []byte) (_ json.RawMessage, isExact bool, _ error) {
	root, err := storeapi.RootOf(recipe)
	if err != nil {
		return nil, false, fmt.Errorf("it is damaged: %w", err)
	}
	if id := structid.In(recipe); id != 0 && id != of.Id() && x.typeName == "" {
		return nil, false, fmt.Errorf("it was written from the struct @%#x, not %s: to read it anyway, give --type", id, types.ScopedName(of))
	}
	schemas, unlock := x.lock(ctx)
	schemas.ExactText = true
	state, err := schemas.Results(types.Method{Results: types.Branded{ID: of.Id()}}, root)
	unlock()
	if err != nil {
		return nil, false, err
	}
	encoded, err := x.encodeState(ctx, of, string(state))
	return state, err == nil && storeapi.IsKept(recipe, encoded), nil
}

func (x *inspector) encodeState(ctx context.Context, of schema.Node, state string) ([]byte, error) {
	schemas, unlock := x.lock(ctx)
	defer unlock()
	schemas.ExactText = true
	root, err := schemas.Params(types.Method{Params: types.Branded{ID: of.Id()}}, state, nil)
	if err != nil {
		return nil, err
	}
	defer root.Message().Release()
	return root.Message().Marshal()
}
