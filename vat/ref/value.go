package ref

import (
	"reflect"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// A Struct is a pointer to a struct that vatgen has generated. Its methods must not keep their Reader or Writer after they return.
type Struct interface {
	// CapnpSize returns the size of the struct in a message.
	CapnpSize() capnp.ObjectSize

	// ReadCapnp sets all fields of the struct.
	ReadCapnp(Reader)

	WriteCapnp(Writer)
}

// Get returns the value that pointer i points to, as a T. Generated code uses it for parameters of generic types, and
// for lists of lists.
func Get[T any](r Reader, i uint16) (v T) {
	r.get(r.ptr(i), &v)
	return v
}

// Set is like Get, for writing.
func Set[T any](w Writer, i uint16, v T) {
	if s, ok := any(&v).(Struct); ok {
		w.SetNested(i, s.CapnpSize(), s.WriteCapnp)
		return
	}
	w.setValue(i, &v)
}

// setValue sets pointer i to a copy of the variable that v points to.
func (w *Writer) setValue(i uint16, v any) {
	if w.s.IsValid() {
		start := w.beginNested()
		w.setPtr(i, w.put(v))
		w.endNested(start, int(i))
	}
}

// Equal reports whether two values are the same in a message, where NaN is equal to itself. Generated code compares
// fields with their defaults.
func Equal[T any](x, y T) bool {
	a, err1 := NewAny(x)
	b, err2 := NewAny(y)
	if err1 != nil || err2 != nil || a.v == nil || b.v == nil {
		return false
	}
	return types.Equal(a.v.p, b.v.p)
}

// get sets the variable that v points to.
func (r *Reader) get(p capnp.Ptr, v any) {
	switch v := v.(type) {
	case *string:
		*v = r.text(p)
	case *[]byte:
		*v = r.data(p)
	case *Any:
		*v = r.any(p)
	case refPointer:
		v.set(r.ref(p).inner())
	case Struct:
		v.ReadCapnp(r.structOf(p))
	case *[]bool:
		*v = r.bools(p)
	case *[]string:
		*v = r.texts(p, 0)
	default:
		r.getOther(p, reflect.ValueOf(v).Elem())
	}
}

// put returns a pointer to a copy of the variable that v points to, or null for a zero value.
func (w *Writer) put(v any) capnp.Ptr {
	if !w.s.IsValid() {
		return capnp.Ptr{}
	}
	switch v := v.(type) {
	case *string:
		return w.text(*v)
	case *[]byte:
		return newNumbers(w, *v, 1)
	case *Any:
		return w.any(*v)
	case refPointer:
		return w.t.Add(w.s.Segment(), v.inner())
	case Struct:
		s := w.newStruct(v.CapnpSize())
		v.WriteCapnp(s)
		return s.s.ToPtr()
	case *[]bool:
		return w.bools(*v)
	case *[]string:
		return w.texts(*v)
	}
	return w.putOther(reflect.ValueOf(v).Elem())
}
