package dynamic

import (
	"fmt"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3"
	jsonapi "capnproto.org/go/capnp/v3/std/capnp/compat/json"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/jsontree"
	"github.com/vatwork/vatwork/internal/types"
)

// A Reader reads values of a text into a new message.
type Reader struct {
	*Codec

	// Cap returns a capability, or any other object if t is AnyPointer.
	Cap func(t *Type, v jsontree.Value) (capnp.Ptr, error)

	bytes int // of structs and lists so far: a few characters can stand for a large struct
}

// Want returns the error for a value of the wrong type.
func Want(what string, v jsontree.Value) error {
	start, end := v.Source()
	return fmt.Errorf("want %s, not %.100s", what, v.In.Text[start:end])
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
	return r.dialect.readFields(r, t, to, v)
}

// checkKeys returns an error if an object has a key that is not known.
func checkKeys(object jsontree.Value, known []string) error {
	key := object.First()
	for range object.Len() / 2 {
		if name := key.Text(); !slices.Contains(known, name) {
			var all []string
			for _, other := range known {
				if !slices.Contains(all, other) { // Several members of a union can have the same key.
					all = append(all, other)
				}
			}
			if len(all) == 0 {
				return fmt.Errorf("there is no field %q: there are none", name)
			}
			return fmt.Errorf("there is no field %q%s: there is %s", name, Nearest(name, all), strings.Join(all, ", "))
		}
		key = key.Next().Next()
	}
	return nil
}

// isNull reports whether v is null where the schema has an object. Many programs write that for every member of a union that is not chosen.
func isNull(t *Type, v jsontree.Value) bool {
	return v.Is('n') && (t.isPointer() || t.isGroup) && !t.isJSON()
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
		return types.SetBits(to, n.tagOffset, 16, uint64(chosen[0].Member))
	}
	return fmt.Errorf("%s and %s: give one of them", prefix+chosen[0].Key, prefix+chosen[1].Key)
}

// Field reads the value of a field of a struct.
func (r *Reader) Field(f *Field, parent *Type, to capnp.Struct, v jsontree.Value) error {
	t, err := f.In(parent)
	switch {
	case err != nil || r.dialect.isDefault(t, v):
		return err
	case f.isGroup:
		return r.Struct(t, to, v)
	case !t.isPointer():
		bits, err := r.bits(t, v)
		if err != nil {
			return err
		}
		return types.SetBits(to, f.Offset, t.size, bits^f.defaultBits)
	}
	var p capnp.Ptr
	if f.format != "" {
		p, err = newEncoded(to.Segment(), f.format, v)
	} else {
		p, err = r.pointer(t, to.Segment(), v)
	}
	if err != nil {
		return err
	}
	return setPointer(to, f.Offset, p)
}

// pointer returns a new object for v.
func (r *Reader) pointer(t *Type, seg *capnp.Segment, v jsontree.Value) (capnp.Ptr, error) {
	switch t.Kind {
	case schema.Type_Which_text:
		return r.newText(seg, v)
	case schema.Type_Which_data:
		return r.dialect.readData(r, seg, v)
	case schema.Type_Which_structType:
		s, err := r.newStruct(t, seg)
		if err != nil {
			return capnp.Ptr{}, err
		}
		return s.ToPtr(), r.Struct(t, s, v)
	case schema.Type_Which_list:
		return r.list(t.element, seg, v)
	}
	if v.Is('"') && r.dialect.takesText(t) {
		return r.newText(seg, v)
	}
	return r.Cap(t, v)
}

func (r *Reader) newStruct(t *Type, seg *capnp.Segment) (s capnp.Struct, err error) {
	if err := t.Node.load(); err != nil {
		return s, err
	}
	if err := r.spend(1, t.Node.Size); err != nil {
		return s, err
	}
	return capnp.NewStruct(seg, t.Node.Size)
}

// spend counts new objects of a size.
func (r *Reader) spend(n int, size capnp.ObjectSize) error {
	if r.bytes += n * (int(size.DataSize) + 8*int(size.PointerCount)); r.bytes > r.dialect.maxExpansion {
		return fmt.Errorf("the parameters need more than %d MiB", r.dialect.maxExpansion>>20)
	}
	return nil
}

func (r *Reader) list(t *Type, seg *capnp.Segment, v jsontree.Value) (capnp.Ptr, error) {
	v, isList := r.dialect.elements(v)
	if !isList {
		return capnp.Ptr{}, Want("a list, as in [1, 2]", v)
	}
	l, err := r.newList(t, seg, v.Len())
	if err != nil {
		return capnp.Ptr{}, err
	}
	x := v.First()
	for i := range v.Len() {
		switch {
		case r.dialect.isDefault(t, x):
		case t.Kind == schema.Type_Which_structType:
			err = r.Struct(t, l.Struct(i), x)
		case t.isPointer():
			var p capnp.Ptr
			if p, err = r.pointer(t, seg, x); err == nil {
				err = capnp.PointerList(l).Set(i, p)
			}
		default:
			var bits uint64
			if bits, err = r.bits(t, x); err == nil {
				err = types.SetElement(l, i, t.size, bits)
			}
		}
		if err != nil {
			return capnp.Ptr{}, fmt.Errorf("[%d]: %w", i, err)
		}
		x = x.Next()
	}
	return l.ToPtr(), nil
}

// newList returns a list with n elements of type t.
func (r *Reader) newList(t *Type, seg *capnp.Segment, n int) (l capnp.List, err error) {
	switch {
	case t.Kind == schema.Type_Which_structType:
		if err := t.Node.load(); err != nil {
			return l, err
		}
		if err := r.spend(n, t.Node.Size); err != nil {
			return l, err
		}
		return capnp.NewCompositeList(seg, t.Node.Size, int32(n))
	case t.isPointer():
		l, err := capnp.NewPointerList(seg, int32(n))
		return capnp.List(l), err
	}
	return types.NewList(seg, t.size, int32(n))
}

func setPointer(to capnp.Struct, offset uint32, p capnp.Ptr) error {
	if offset >= uint32(to.Size().PointerCount) {
		return types.ErrDamaged
	}
	return to.SetPtr(uint16(offset), p)
}
