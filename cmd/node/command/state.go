package command

import (
	"context"
	"encoding/json"
	"fmt"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/schema/types"
)

// lossyState describes a state that "vatnode saved show" can't print in full.
const lossyState = "the stored state has data that its JSON lacks, such as fields that are missing from the schema"

// decodeState returns an object's state as JSON. isExact reports whether encodeState restores all of its data from that JSON.
func (x *inspector) decodeState(ctx context.Context, of schema.Node, recipe []byte) (_ json.RawMessage, isExact bool, _ error) {
	root, err := rootOf(recipe)
	if err != nil {
		return nil, false, fmt.Errorf("it is damaged: %w", err)
	}
	schemas, unlock := x.lock(ctx)
	schemas.ExactText = true
	state, err := schemas.Results(types.Method{Results: types.Branded{ID: of.Id()}}, root)
	unlock()
	if err != nil {
		return nil, false, err
	}
	encoded, err := x.encodeState(ctx, of, string(state))
	if err != nil {
		return state, false, nil
	}
	again, err := rootOf(encoded)
	return state, err == nil && isKept(root.ToPtr(), again.ToPtr()), nil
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

func rootOf(message []byte) (capnp.Struct, error) {
	msg, err := capnp.Unmarshal(message)
	if err != nil {
		return capnp.Struct{}, err
	}
	root, err := msg.Root()
	return root.Struct(), err
}

// isKept reports whether again has all the data of stored. It uses no schema, so it also sees unknown fields. Unlike capnp.Equal, it
// allows a value in place of null, because JSON spells out the defaults of list elements and union members.
func isKept(stored, again capnp.Ptr) bool {
	if s := stored.Struct(); s.IsValid() {
		return isStructKept(s, again.Struct())
	}
	from, to := stored.List(), again.List()
	if from.Len() != to.Len() {
		return from.Len() == 0
	}
	for i := range from.Len() {
		if !isStructKept(from.Struct(i), to.Struct(i)) { // Numbers and pointers can be read as structs, too.
			return false
		}
	}
	return true
}

func isStructKept(stored, again capnp.Struct) bool {
	const goNaN, usualNaN = 0x7ff8<<48 | 1, 0x7ff8 << 48
	for at := capnp.DataOffset(0); at < capnp.DataOffset(max(stored.Size().DataSize, again.Size().DataSize)); at++ {
		if stored.Uint8(at) != again.Uint8(at) && (at%8 != 0 || stored.Uint64(at) != goNaN || again.Uint64(at) != usualNaN) {
			return false
		}
	}
	for i := range stored.Size().PointerCount {
		from, err := stored.Ptr(i)
		if to, _ := again.Ptr(i); err != nil || !isKept(from, to) {
			return false
		}
	}
	return true
}
