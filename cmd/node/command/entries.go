package command

import (
	"context"
	"encoding/json"
	"fmt"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/vat/ref"
)

// A shownEntry is an entry in the output of "vatnode saved show".
type shownEntry struct {
	Collection  string          `json:"collection,omitempty"`
	Key         json.RawMessage `json:"key"`                   // a textOrBytes; in a collection, a list of parts
	Value       json.RawMessage `json:"value,omitempty"`       // a textOrBytes; in a collection, a struct
	ValueBase64 []byte          `json:"valueBase64,omitempty"` // if that can't be decoded in full
	Damaged     bool            `json:"damaged,omitempty"`
}

// showEntries returns an object's entries, with the keys and values of its collections decoded.
func (x *inspector) showEntries(ctx context.Context, object ref.Ref, found storeapi.Inspected) []shownEntry {
	all, structs := []shownEntry{}, map[indexapi.Collection]schema.Node{}
	for _, e := range found.Entries {
		shown := shownEntry{Damaged: e.IsDamaged}
		c, key, isInCollection := indexapi.ParseEntry(string(e.Key))
		if isInCollection && c == indexapi.Grants { // "vatnode saved list" shows them.
			continue
		}
		if !isInCollection {
			shown.Key, _ = textOrBytes(e.Key).MarshalJSON() // It never fails.
			shown.Value, _ = textOrBytes(e.Value).MarshalJSON()
			all = append(all, shown)
			continue
		}
		of, isKnown := structs[c]
		if !isKnown {
			var err error
			if of, err = x.valueType(ctx, object, found, c); err != nil {
				fmt.Fprintf(x.log, "vatnode: the collection %q is not decoded: %s\n", c, visible(err.Error()))
			}
			structs[c] = of
		}
		shown.Collection = string(c)
		shown.Key, _ = json.Marshal(showParts(key))
		isExact := false
		if of.IsValid() {
			shown.Value, isExact, _ = x.decodeState(ctx, of, e.Value)
		}
		if !isExact {
			shown.ValueBase64 = e.Value
		}
		all = append(all, shown)
	}
	return all
}

// valueType returns the struct of a collection's values.
func (x *inspector) valueType(ctx context.Context, object ref.Ref, found storeapi.Inspected, name indexapi.Collection) (schema.Node, error) {
	for _, c := range found.Collections {
		if c.Name != string(name) {
			continue
		}
		structs := x.structsLike(ctx, object, c.TypeName, c.Blank, "")
		if len(structs) != 1 {
			return schema.Node{}, fmt.Errorf("%d structs in the schemas match the program's type %s: give --schema", len(structs), c.TypeName)
		}
		return structs[0], nil
	}
	return schema.Node{}, fmt.Errorf("the object's node doesn't declare it for the kind %q", x.kind)
}
