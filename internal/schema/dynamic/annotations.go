package dynamic

import (
	"cmp"

	jsonapi "capnproto.org/go/capnp/v3/std/capnp/compat/json"

	"github.com/vatwork/vatwork/internal/base/schema/types"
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

// adapt follows the annotations, and puts the members of the union last.
func (shell) adapt(n *Node, all []Field) []Field {
	if !n.union.isSet { // A group may have got it from its field.
		n.union = discriminatorOf(types.Must(n.codec.schemas.Find(n.id)), "")
	}
	var others, members []Field
	for _, f := range all {
		if f.annotate(n); f.IsMember() {
			members = append(members, f)
		} else {
			others = append(others, f)
		}
	}
	return append(others, members...)
}

// annotate sets Key and the fieldOptions of a field of n.
func (f *Field) annotate(n *Node) {
	f.Key = types.Must(types.Note(f.Declared, jsonapi.Name, f.Name))
	f.variant = f.Key
	tag := "" // A union's name is the default tag only in the parent, because inside the union it says nothing.
	for _, note := range types.Each(f.Declared.Annotations()) {
		switch note.Id() {
		case jsonapi.Flatten:
			f.isFlat, f.prefix, tag = true, types.Must(types.Argument(note, 0)), f.Name
		case jsonapi.Base64:
			f.format = "base64"
		case jsonapi.Hex:
			f.format = "hex"
		}
	}
	if f.IsMember() && n.union.valueKey != "" && !f.isFlat {
		f.Key = n.union.valueKey
	}
	if f.Type.Kind == types.Group {
		f.typ.Node.union = discriminatorOf(f.Declared, tag)
	}
}

// flatIn is like In, for a field that is flattened. In a damaged schema, it may be no struct.
func (f *Field) flatIn(parent *Type) (*Type, error) {
	t := f.In(parent)
	if t.Kind != types.Struct && t.Kind != types.Group {
		return nil, types.ErrDamaged
	}
	return t, nil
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
