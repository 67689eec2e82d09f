package dynamic

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strconv"
	"unicode/utf8"

	"capnproto.org/go/capnp/v3"
	jsonapi "capnproto.org/go/capnp/v3/std/capnp/compat/json"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/schema/jsontree"
)

// A Writer writes values of messages to the text of a document.
type Writer struct {
	*Codec
	*jsontree.Document

	Caps CapWriter

	// ReadableData writes Data as text if it is readable. The tool "capnp convert" reads only numbers.
	ReadableData bool

	exactText bool // see Schemas.ExactText
	depth     int  // of the struct that Struct is writing
	nesting   int  // objects and lists that are open
	structs   int  // so far
}

// A CapWriter writes capabilities. t is AnyPointer if the schema does not say that there is one.
type CapWriter interface {
	WriteCap(t *Type, p capnp.Ptr)
}

// Limits of values, because a peer chooses them, and sometimes their schema.
const (
	maxDepth   = 1000     // nested structs and groups
	maxStructs = 16 << 20 // structs and groups; flattened ones need no text
)

// Struct writes a struct or group as an object. Of a union, it has the member that is set.
func (w *Writer) Struct(t *Type, from capnp.Struct) error {
	if t.isJSON() && w.dialect.hasNotes {
		return w.json(jsonapi.Value(from))
	}
	if err := w.nest(); err != nil {
		return err
	}
	w.Text = append(w.Text, '{')
	if err := w.members(t, "", from); err != nil {
		return err
	}
	w.nesting--
	w.Text = append(w.Text, '}')
	return nil
}

// isJSON reports whether t is the struct that can have any JSON.
func (t *Type) isJSON() bool { return t.ID == jsonapi.Value_TypeID }

// members writes the fields of a struct into the object that the text ends in. Their keys begin with prefix.
func (w *Writer) members(t *Type, prefix string, from capnp.Struct) error {
	n := t.Node
	if err := n.load(); err != nil {
		return err
	}
	if w.depth++; w.depth > maxDepth { // In a damaged schema, a group can contain itself.
		return fmt.Errorf("more than %d structs are in each other", maxDepth)
	}
	if w.structs += 1 + len(t.Brand)/8; w.structs > maxStructs { // Many type arguments make each field slow.
		return fmt.Errorf("the value has more than %d structs", maxStructs)
	}
	chosen, isKnown := n.tag.Get(from), !n.hasUnion
	for i := range n.Fields {
		f := &n.Fields[i]
		isKnown = isKnown || f.IsMember() && f.Member == chosen
		if f.IsMember() && f.Member != chosen || w.omits(f, from) {
			continue
		}
		if f.IsMember() && n.union.tag != "" {
			w.key(prefix + n.union.tag)
			if w.Text = w.dialect.appendName(w.Text, f.variant); f.Type.Kind == types.Void {
				continue
			}
		}
		var err error
		if f.isFlat {
			err = w.flat(f, t, prefix+f.prefix, from)
		} else {
			w.key(prefix + f.Key)
			err = w.Field(f, t, from)
		}
		if err == nil {
			err = w.dialect.checkLength(len(w.Text))
		}
		if err != nil {
			return jsontree.Within(f.Name, err)
		}
	}
	if !isKnown {
		w.key(prefix + unknownKey)
		w.Text = strconv.AppendUint(w.Text, uint64(chosen), 10)
	}
	w.depth--
	return nil
}

// unknownKey marks a union whose member only a newer schema has, and holds the member's number. Without it, the object would
// stand for the union's first member when it is read again. No field of a schema can have this name.
const unknownKey = "$unknown"

// omits reports whether f is left out.
func (w *Writer) omits(f *Field, from capnp.Struct) bool {
	return w.dialect.omitsNull && f.Type.IsPointer() && !f.IsMember() && !from.HasPtr(uint16(f.Offset))
}

// key writes the key of a field into the object that the text ends in.
func (w *Writer) key(key string) {
	if last := w.Text[len(w.Text)-1]; last != '{' {
		w.Text = append(w.Text, w.dialect.comma...)
	}
	w.Text = append(w.dialect.appendName(w.Text, key), w.dialect.colon...)
}

// flat writes the fields of f, which is flattened, into the object that the text ends in.
func (w *Writer) flat(f *Field, parent *Type, prefix string, from capnp.Struct) error {
	t, err := f.flatIn(parent)
	if err != nil {
		return err
	}
	v, err := f.Get(from)
	if err != nil {
		return err
	}
	return w.members(t, prefix, v.Ptr.Struct())
}

// Field writes the value of a field of a struct.
func (w *Writer) Field(f *Field, parent *Type, from capnp.Struct) error {
	switch {
	case f.Type.Kind == types.Group:
		return w.Struct(f.In(parent), from)
	case !f.Type.IsPointer():
		return w.bits(f.typ, f.GetBits(from))
	}
	p, err := from.Ptr(uint16(f.Offset))
	if !p.IsValid() {
		p = f.Default.Ptr
	}
	switch {
	case err != nil:
	case !p.IsValid() && f.isEndless:
		w.Text = append(w.Text, "null"...)
	case f.format != "":
		w.encoded(f.format, p.Data())
	default:
		err = w.pointer(f.In(parent), p)
	}
	return err
}

// encoded writes Data as a string in hex or base64.
func (w *Writer) encoded(format string, data []byte) {
	text := hex.EncodeToString(data)
	if format == "base64" {
		text = base64.StdEncoding.EncodeToString(data)
	}
	w.Text = AppendText(w.Text, text)
}

// bits writes a value that is no pointer.
func (w *Writer) bits(t *Type, v uint64) error {
	switch t.Kind {
	case types.Void:
		w.Text = append(w.Text, "null"...)
	case types.Bool:
		w.Text = strconv.AppendBool(w.Text, v != 0)
	case types.Float:
		w.Text = w.dialect.appendFloat(w.Text, t.Float(v), int(t.Bits))
	case types.Enum:
		return w.enumerant(t.Node, v)
	default:
		w.Text = w.dialect.appendInteger(w.Text, t, v)
	}
	return nil
}

// pointer writes the value that p points to. Null is an empty value, unless its type is a capability or unknown.
func (w *Writer) pointer(t *Type, p capnp.Ptr) error {
	switch {
	case t.Kind == types.Text && w.exactText && !utf8.Valid(p.TextBytes()):
		w.Text = append(w.Text, '{')
		w.key("base64")
		w.encoded("base64", p.TextBytes())
		w.Text = append(w.Text, '}')
	case t.Kind == types.Text:
		w.Text = w.dialect.appendText(w.Text, p.TextBytes())
	case t.Kind == types.Data:
		w.dialect.writeData(w, p.Data())
	case t.Kind == types.Struct:
		return w.Struct(t, p.Struct())
	case t.Kind == types.List:
		return w.list(t.element, p.List())
	case !p.IsValid():
		w.Text = append(w.Text, "null"...)
	case p.Interface().IsValid():
		w.Caps.WriteCap(t, p)
	default:
		return w.dialect.writeAny(w, t, p)
	}
	return nil
}

func (w *Writer) enumerant(of *Node, number uint64) error {
	if err := of.load(); err != nil {
		return err
	}
	if number < uint64(len(of.names)) {
		w.Text = w.dialect.appendName(w.Text, of.names[number])
	} else { // of a newer version
		w.Text = strconv.AppendUint(w.Text, number, 10)
	}
	return nil
}

func (w *Writer) list(t *Type, l capnp.List) error {
	if err := w.nest(); err != nil {
		return err
	}
	w.Text = append(w.Text, w.dialect.list[0]...)
	for i := range l.Len() {
		if i > 0 {
			w.Text = append(w.Text, w.dialect.comma...)
		}
		var err error
		switch {
		case !t.IsPointer():
			err = w.bits(t, t.ElementBits(l, i))
		case t.Kind == types.Struct:
			err = w.Struct(t, l.Struct(i))
		default:
			var p capnp.Ptr
			if p, err = capnp.PointerList(l).At(i); err == nil {
				err = w.pointer(t, p)
			}
		}
		if err == nil {
			err = w.dialect.checkLength(len(w.Text))
		}
		if err != nil {
			return jsontree.Within(fmt.Sprintf("[%d]", i), err)
		}
	}
	w.nesting--
	w.Text = append(w.Text, w.dialect.list[1]...)
	return nil
}
