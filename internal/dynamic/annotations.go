package dynamic

import (
	"cmp"

	jsonapi "capnproto.org/go/capnp/v3/std/capnp/compat/json"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/types"
)

// fieldOptions are what the annotations of json.capnp say about a field. Only commands use them.
type fieldOptions struct {
	variant string // the value of the union's tag if the field is set
	format  string // of Data: "base64", "hex", or ""
	isFlat  bool   // the fields of the value are in the parent's object, and their keys begin with prefix
	prefix  string // if isFlat
}

// A discriminator has the arguments of an annotation $Json.discriminator.
type discriminator struct {
	isSet    bool
	tag      string // the key of the string that names the member of the union that is set, or ""
	valueKey string // the key of the value of that member, or ""
}

// adapt sets Key and the fieldOptions.
func (shell) adapt(f *Field, n *Node, _ schema.Node) {
	f.Key = jsonName(f.declared, f.Name)
	f.variant = f.Key
	for _, note := range types.Each(f.declared.Annotations()) {
		switch note.Id() {
		case jsonapi.Flatten:
			f.isFlat, f.prefix = true, types.Must(types.Argument(note, 0))
		case jsonapi.Base64:
			f.format = "base64"
		case jsonapi.Hex:
			f.format = "hex"
		}
	}
	if f.isMember() && n.union.valueKey != "" && !f.isFlat {
		f.Key = n.union.valueKey
	}
	tag := "" // A union's name is the default tag only in the parent, because inside the union it says nothing.
	if f.isFlat {
		tag = f.Name
	}
	if f.isGroup {
		f.Node.union = discriminatorOf(f.declared, tag)
	}
}

// jsonName returns the text of $Json.name, or name if there is none.
func jsonName(x types.Annotated, name string) string {
	text, found, err := types.Note(x, jsonapi.Name)
	types.Fail(err)
	if found {
		return text
	}
	return name
}

// discriminatorOf returns the discriminator of a union, if it has one. tag is the default.
func discriminatorOf(x types.Annotated, tag string) (d discriminator) {
	for _, note := range types.Each(x.Annotations()) {
		if note.Id() == jsonapi.Discriminator {
			d = discriminator{true, cmp.Or(types.Must(types.Argument(note, 0)), tag), types.Must(types.Argument(note, 1))}
		}
	}
	return d
}
