package dynamic

import (
	"fmt"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3"
	jsonapi "capnproto.org/go/capnp/v3/std/capnp/compat/json"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/schema/jsontree"
)

// A Reader reads values of a text into a new message.
type Reader struct {
	*Codec

	// Cap returns a capability, or any other object if t is AnyPointer.
	Cap func(t *Type, v jsontree.Value) (capnp.Ptr, error)

	// Reserve, if set, is called before each struct and list is allocated, and can refuse.
	Reserve func(bytes int) error

	exactText bool // see Schemas.ExactText
	nesting   int  // objects and lists that are open
	bytes     int  // of structs and lists so far: a few characters can stand for a large struct
}

// Want returns the error for a value of the wrong type.
func Want(what string, v jsontree.Value) error {
	start, end := v.Source()
	return v.Blame(fmt.Errorf("want %s, not %.100s", what, v.In.Text[start:end]))
}

// Struct reads a struct or group from an object.
func (r *Reader) Struct(t *Type, to capnp.Struct, v jsontree.Value) error {
	if t.isJSON() && r.dialect.hasNotes {
		return r.json(jsonapi.Value(to), v)
	}
	return r.fields(t, to, v)
}

// fields is Struct without the exception for JSON.
func (r *Reader) fields(t *Type, to capnp.Struct, v jsontree.Value) error {
	if !v.Is('{') {
		return Want(`an object, as in {"name": "value"}`, v)
	}
	r.nesting++
	err := r.dialect.checkNesting(r.nesting)
	if err == nil {
		err = r.dialect.readFields(r, t, to, v)
	}
	r.nesting--
	return err
}

// unknownField returns the error for a key that is not among the known ones.
func unknownField(key jsontree.Value, known []string) error {
	name := key.Text()
	if strings.HasSuffix(name, unknownKey) {
		return key.Blame(fmt.Errorf("the union has member %.10s of a newer schema, which can't be written because its value wasn't read",
			key.Next().Raw()))
	}
	var all []string
	for _, other := range known {
		if !slices.Contains(all, other) { // Several members of a union can have the same key.
			all = append(all, other)
		}
	}
	if len(all) == 0 {
		return key.Blame(fmt.Errorf("there is no field %.100q: there are none", name))
	}
	return key.Blame(fmt.Errorf("there is no field %.100q%s: there is %s", name, Nearest(name, all), strings.Join(all, ", ")))
}

// isNull reports whether v is null where the schema has an object. Many programs write that for every member of a union that is not chosen.
func isNull(t *Type, v jsontree.Value) bool {
	return v.Is('n') && (t.IsPointer() || t.Kind == types.Group) && !t.isJSON()
}

// choose sets the tag of the union in n. An object has values for the members in chosen, and null for the others.
func choose(to capnp.Struct, n *Node, chosen, null []*Field, prefix string) error {
	if len(chosen) == 0 && len(null) == 1 {
		chosen = null
	}
	switch len(chosen) {
	case 0:
		return nil
	case 1:
		return n.tag.Set(to, chosen[0].Member)
	}
	return fmt.Errorf("%s and %s: give one of them", prefix+chosen[0].Key, prefix+chosen[1].Key)
}

// Field reads the value of a field of a struct.
func (r *Reader) Field(f *Field, parent *Type, to capnp.Struct, v jsontree.Value) (err error) {
	var x types.Value
	switch t := f.In(parent); {
	case r.dialect.isDefault(t, v):
		return nil
	case t.Kind == types.Group:
		return r.Struct(t, to, v)
	case f.format != "" && t.IsPointer():
		x.Ptr, err = newEncoded(to.Segment(), f.format, v)
	default:
		x, err = r.value(t, to.Segment(), v)
	}
	if err != nil {
		return v.Blame(err)
	}
	return f.Set(to, x)
}

// value converts v. New objects go into seg.
func (r *Reader) value(t *Type, seg *capnp.Segment, v jsontree.Value) (x types.Value, err error) {
	switch {
	case !t.IsPointer():
		x.Bits, err = r.bits(t, v)
	case t.Kind == types.Data:
		x.Ptr, err = r.dialect.readData(r, seg, v)
	case t.Kind == types.List:
		x.Ptr, err = r.list(t.element, seg, v)
	case t.Kind == types.Struct:
		var s capnp.Struct
		if s, err = r.newStruct(t, seg); err == nil {
			x.Ptr, err = s.ToPtr(), r.Struct(t, s, v)
		}
	case t.Kind == types.Text, v.Is('"') && r.dialect.takesText(t):
		x.Ptr, err = r.newText(seg, v)
	default:
		x.Ptr, err = r.Cap(t, v)
	}
	return x, err
}

func (r *Reader) newStruct(t *Type, seg *capnp.Segment) (capnp.Struct, error) {
	if err := r.spend(1, t.Node); err != nil {
		return capnp.Struct{}, err
	}
	return capnp.NewStruct(seg, t.Node.Size)
}

// spend loads a struct, and counts n new ones.
func (r *Reader) spend(n int, of *Node) error {
	if err := of.load(); err != nil {
		return err
	}
	size := n * (int(of.Size.DataSize) + 8*int(of.Size.PointerCount))
	r.bytes += size
	if r.bytes > r.dialect.maxExpansion {
		return fmt.Errorf("the parameters need more than %d MiB", r.dialect.maxExpansion>>20)
	}
	return r.reserve(size)
}

func (r *Reader) reserve(bytes int) error {
	if r.Reserve == nil {
		return nil
	}
	return r.Reserve(bytes)
}

func (r *Reader) list(t *Type, seg *capnp.Segment, v jsontree.Value) (capnp.Ptr, error) {
	v, isList := r.dialect.elements(v)
	if !isList {
		return capnp.Ptr{}, Want("a list, as in [1, 2]", v)
	}
	r.nesting++
	defer func() { r.nesting-- }()
	if err := r.dialect.checkNesting(r.nesting); err != nil {
		return capnp.Ptr{}, err
	}
	l, err := r.newList(t, seg, v.Len())
	if err != nil {
		return capnp.Ptr{}, err
	}
	x := v.First()
	for i := range v.Len() {
		switch {
		case hasNull(t) && r.dialect.isDefault(t, x):
		case t.Kind == types.Struct:
			err = r.Struct(t, l.Struct(i), x)
		case !t.IsPointer():
			var bits uint64
			if bits, err = r.bits(t, x); err == nil {
				err = t.SetElementBits(l, i, bits)
			}
		default:
			var element types.Value
			if element, err = r.value(t, seg, x); err == nil {
				err = t.SetElement(l, i, element)
			}
		}
		if err != nil {
			return capnp.Ptr{}, jsontree.Within(fmt.Sprintf("[%d]", i), x.Blame(err))
		}
		x = x.Next()
	}
	return l.ToPtr(), nil
}

// hasNull reports whether null is a value of t. Otherwise a list's null element would pass for 0, "" or a default.
func hasNull(t *Type) bool {
	switch t.Kind {
	case types.Text, types.Data, types.List, types.Struct:
		return false
	}
	return t.IsPointer() || t.Kind == types.Void
}

// newList returns a list with n elements of type t.
func (r *Reader) newList(t *Type, seg *capnp.Segment, n int) (capnp.List, error) {
	if t.Kind != types.Struct {
		size := n * int(t.Bits) / 8
		if t.IsPointer() {
			size = 8 * n
		}
		if err := r.reserve(size); err != nil {
			return capnp.List{}, err
		}
		return t.NewList(seg, int32(n))
	}
	if err := r.spend(n, t.Node); err != nil {
		return capnp.List{}, err
	}
	return capnp.NewCompositeList(seg, t.Node.Size, int32(n))
}
