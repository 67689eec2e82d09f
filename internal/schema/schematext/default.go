package schematext

import (
	"errors"
	"fmt"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// slot returns the type of a field, and its default unless that is zero or empty, as in "Int32 = 7".
func (d *description) slot(f types.Field) string {
	name, begin := d.typeName(f.Type), len(d.defaults.text)
	if !f.HasDefault() || f.Type.Kind >= types.Interface {
		return name
	}
	d.defaults.value(f.Type, f.Default)
	return name + " = " + string(d.defaults.text[begin:])
}

// literals writes values in the schema language.
type literals struct {
	*types.Nodes
	text   []byte
	depth  int // of the struct or group that is being written
	fields int // read so far; most of them need no text
}

const maxDepth, maxFields = 1000, 16 << 20

func (w *literals) write(text string) {
	if w.text = append(w.text, text...); len(w.text) > maxText {
		types.Fail(fmt.Errorf("the defaults have more than %d MiB", maxText>>20))
	}
}

// comma separates a field or an element from the one before it, if there is one.
func (w *literals) comma() {
	if last := w.text[len(w.text)-1]; last != '(' && last != '[' {
		w.write(", ")
	}
}

func (w *literals) value(t types.Type, v types.Value) {
	switch {
	case t.Kind == types.Struct, t.Kind == types.Group:
		w.structure(t.Branded, v.Ptr.Struct())
	case t.Kind == types.List:
		w.write("[")
		for i := range v.Ptr.List().Len() {
			w.comma()
			w.value(*t.Elem, types.Must(t.Elem.Element(v.Ptr.List(), i)))
		}
		w.write("]")
	case t.Kind == types.Enum:
		w.write(w.enumerant(t, v.Bits))
	case !t.IsPointer():
		w.write(t.Format(v.Bits))
	case t.Kind == types.Data:
		w.write(quoted(string(v.Ptr.Data())))
	case t.Kind == types.Text, v.Ptr.TextBytes() != nil:
		w.write(quoted(v.Ptr.Text()))
	default: // The language has no literals for capabilities and AnyPointer.
		w.write("<opaque pointer>")
	}
}

func (w *literals) enumerant(t types.Type, number uint64) string {
	all := types.Must(types.Must(w.FindKind(t.ID, schema.Node_Which_enum)).Enum().Enumerants())
	if number < uint64(types.Length(all)) {
		return types.Must(all.At(int(number)).Name())
	}
	return t.Format(number)
}

// structure writes a struct or group without the fields that have their defaults. It reports whether any is left.
func (w *literals) structure(of types.Branded, s capnp.Struct) (hasFields bool) {
	l := types.Must(w.Layout(of.ID))
	w.depth++
	if w.fields += len(l.Fields); w.depth > maxDepth || w.fields > maxFields { // In a damaged schema, a group can contain itself.
		types.Fail(errors.New("the defaults have too many fields, or too many structs in each other"))
	}
	w.write("(")
	for _, f := range l.Fields {
		if f.IsMember() && f.Member != l.Tag.Get(s) {
			continue
		}
		begin := len(w.text)
		w.comma()
		w.write(f.Name + " = ")
		if w.field(f, f.Type.In(of.Brand), s) {
			hasFields = true
		} else {
			w.text = w.text[:begin]
		}
	}
	w.write(")")
	w.depth--
	return hasFields
}

// field writes the value of a field, which has the type t. It reports whether the value differs from the default.
func (w *literals) field(f types.Field, t types.Type, s capnp.Struct) (isSet bool) {
	isChosen := f.IsMember() && f.Member != 0 // The first member is the default of a union.
	switch v := types.Must(f.Get(s)); {
	case t.Kind == types.Group:
		return w.structure(t.Branded, s) || isChosen
	case v.Ptr.IsValid(), !t.IsPointer() && v.Bits != f.Default.Bits:
		w.value(t, v)
	case isChosen:
		w.value(t, f.Default)
	default:
		return false
	}
	return true
}

// quoted returns a text as a literal of the schema language. It escapes all non-ASCII bytes.
func quoted(text string) string {
	b := []byte{'"'}
	for i := range len(text) {
		switch c := text[i]; {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c >= ' ' && c <= '~':
			b = append(b, c)
		default:
			b = fmt.Appendf(b, `\x%02x`, c)
		}
	}
	return string(append(b, '"'))
}
