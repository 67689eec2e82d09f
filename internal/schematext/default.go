package schematext

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/types"
)

// slot returns the type of a field, and its default unless that is zero or empty, as in "Int32 = 7".
func (d *description) slot(f schema.Field_slot) string {
	t, v := types.Must(types.Brand(nil).Field(f)), types.Must(f.DefaultValue())
	name, begin := d.typeName(t), len(d.defaults.text)
	if t.IsPointer() {
		p := types.Must(types.Pointer(v, nil))
		if !p.IsValid() || t.Which() == schema.Type_Which_text && p.Text() == "" || t.Which() >= schema.Type_Which_interface {
			return name
		}
		d.defaults.pointer(t, p)
	} else {
		if types.Bits(v) == 0 {
			return name
		}
		d.defaults.write(d.defaults.scalar(t, types.Bits(v)))
	}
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

// scalar returns a value that is no pointer.
func (w *literals) scalar(t types.Type, v uint64) string {
	switch t.Which() {
	case schema.Type_Which_void:
		return "void"
	case schema.Type_Which_bool:
		return strconv.FormatBool(v != 0)
	case schema.Type_Which_int8, schema.Type_Which_int16, schema.Type_Which_int32, schema.Type_Which_int64:
		unused := 64 - types.Sizes[t.Which()]
		return strconv.FormatInt(int64(v<<unused)>>unused, 10)
	case schema.Type_Which_float32:
		return float(float64(math.Float32frombits(uint32(v))), 32)
	case schema.Type_Which_float64:
		return float(math.Float64frombits(v), 64)
	case schema.Type_Which_enum:
		all := types.Must(types.Must(w.FindKind(t.Enum().TypeId(), schema.Node_Which_enum)).Enum().Enumerants())
		if int(v) < types.Length(all) {
			return types.Must(all.At(int(v)).Name())
		}
	}
	return strconv.FormatUint(v, 10)
}

// float returns a number, inf, -inf or nan.
func float(v float64, size int) string {
	return strings.ToLower(strings.TrimPrefix(strconv.FormatFloat(v, 'g', -1, size), "+"))
}

func (w *literals) pointer(t types.Type, p capnp.Ptr) {
	switch kind := t.Which(); {
	case kind == schema.Type_Which_structType:
		w.structure(types.Must(t.Named()), p.Struct())
	case kind == schema.Type_Which_list:
		w.list(types.Must(t.Element()), p.List())
	case kind == schema.Type_Which_data:
		w.write(quoted(string(p.Data())))
	case kind == schema.Type_Which_text, p.TextBytes() != nil:
		w.write(quoted(p.Text()))
	default: // The language has no literals for capabilities and AnyPointer.
		w.write("<opaque pointer>")
	}
}

func (w *literals) list(t types.Type, l capnp.List) {
	w.write("[")
	for i := range l.Len() {
		switch w.comma(); {
		case t.Which() == schema.Type_Which_structType:
			w.structure(types.Must(t.Named()), l.Struct(i))
		case t.IsPointer():
			w.pointer(t, types.Must(capnp.PointerList(l).At(i)))
		default:
			w.write(w.scalar(t, types.Element(l, i, types.Sizes[t.Which()])))
		}
	}
	w.write("]")
}

// structure writes a struct or group without the fields that have their defaults. It reports whether any is left.
func (w *literals) structure(of types.Branded, s capnp.Struct) (hasFields bool) {
	n := types.Must(w.FindKind(of.ID, schema.Node_Which_structNode))
	all := types.Must(types.Fields(n))
	w.depth++
	if w.fields += len(all); w.depth > maxDepth || w.fields > maxFields { // In a damaged schema, a group can contain itself.
		types.Fail(errors.New("the defaults have too many fields, or too many structs in each other"))
	}
	chosen := s.Uint16(capnp.DataOffset(n.StructNode().DiscriminantOffset() * 2))
	w.write("(")
	for _, f := range all {
		if f.IsInUnion() && f.DiscriminantValue() != chosen {
			continue
		}
		begin := len(w.text)
		w.comma()
		w.write(f.Name + " = ")
		if w.field(f, of.Brand, s) || f.IsInUnion() && chosen != 0 { // The first member is the default of a union.
			hasFields = true
		} else {
			w.text = w.text[:begin]
		}
	}
	w.write(")")
	w.depth--
	return hasFields
}

// field writes the value of a field, and reports whether it differs from the default.
func (w *literals) field(f types.Field, brand types.Brand, s capnp.Struct) (isSet bool) {
	if f.Which() == schema.Field_Which_group {
		return w.structure(types.Branded{ID: f.Group().TypeId(), Brand: brand}, s)
	}
	t, preset, offset := types.Must(brand.Field(f.Slot())), types.Must(f.Slot().DefaultValue()), f.Slot().Offset()
	if !t.IsPointer() {
		size := types.Sizes[t.Which()]
		bits := types.ReadBits(s, offset*size, size)
		w.write(w.scalar(t, bits^types.Bits(preset)))
		return bits != 0
	}
	if p := types.Must(s.Ptr(uint16(offset))); p.IsValid() {
		w.pointer(t, p)
		return true
	}
	if f.IsInUnion() && f.DiscriminantValue() != 0 { // It is written anyway. Other defaults could be endless.
		w.pointer(t, types.Must(types.Pointer(preset, nil)))
	}
	return false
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
