package code

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// literal returns a value of the schema as a Go expression.
func (w *file) literal(t types.Type, v types.Value) string {
	switch t.Kind {
	case types.Bool, types.Int, types.Uint:
		return t.Format(v.Bits)
	case types.Float:
		return w.float(t, v.Bits)
	case types.Enum:
		return w.enumerant(t, v.Bits)
	case types.Text:
		return strconv.Quote(v.Ptr.Text())
	case types.Data:
		return "[]byte(" + strconv.Quote(string(v.Ptr.Data())) + ")"
	case types.Struct, types.Group:
		return w.structure(t, v.Ptr.Struct())
	case types.List:
		return w.typeName(t) + "{" + w.elements(*t.Elem, v.Ptr.List()) + "}"
	case types.Any:
		return w.any(v.Ptr)
	case types.Param: // A schema cannot give it a value.
		return "*new(" + t.Name + ")"
	}
	return w.typeName(t) + "{}" // Void, or a reference, which is always null
}

func (w *file) float(t types.Type, bits uint64) string {
	var call string // for a number that Go has no literal for
	switch v := t.Float(bits); {
	case math.IsNaN(v):
		call = "math.NaN()"
	case math.IsInf(v, 0):
		call = fmt.Sprintf("math.Inf(%d)", int(math.Copysign(1, v)))
	case v == 0 && math.Signbit(v): // In Go, -0.0 is 0.
		call = "math.Copysign(0, -1)"
	default:
		return t.Format(bits)
	}
	if t.Bits == 32 {
		return "float32(" + w.lib(call) + ")"
	}
	return w.lib(call)
}

func (w *file) any(p capnp.Ptr) string {
	if !p.IsValid() {
		return w.lib("ref.Any{}")
	}
	msg, _ := capnp.NewSingleSegmentMessage(nil)
	types.Fail(msg.SetRoot(p))
	return w.lib("ref.ParseAny(") + strconv.Quote(string(types.Must(msg.MarshalPacked()))) + ")"
}

func (w *file) elements(t types.Type, l capnp.List) string {
	all := make([]string, l.Len())
	for i := range all {
		all[i] = w.literal(t, types.Must(t.Element(l, i)))
		if t.Kind == types.Struct || t.Kind == types.Void {
			all[i] = strings.TrimPrefix(all[i], w.typeName(t))
		}
	}
	return strings.Join(all, ", ")
}

// structure returns the expression for a struct or group, as ReadCapnp reads it.
func (w *file) structure(t types.Type, s capnp.Struct) string {
	var set []string
	for _, f := range w.Fields(t) {
		if f.IsMember() && f.Member != f.Of.Tag.Get(s) {
			continue
		}
		if v := w.fieldOf(f, types.Must(f.Get(s))); v != "" {
			set = append(set, f.Name+": "+v)
		}
	}
	return w.typeName(t) + "{" + strings.Join(set, ", ") + "}"
}

// fieldOf returns the expression for the value of a field, or "" if Go need not set it.
func (w *file) fieldOf(f model.Field, value types.Value) string {
	var v string
	switch {
	case f.Type.Kind == types.Void:
		return "true"
	case !f.Type.IsPointer() || value.Ptr.IsValid():
		v = w.literal(f.Type, value)
	case f.HasDefault():
		v = w.defaultOf(f)
	case f.IsEndless:
		v = w.typeName(f.Type) + "{}"
	case f.IsMember() || f.Type.Kind == types.Struct && !f.IsOptional:
		v = w.literal(f.Type, value)
	}
	switch {
	case v != "" && isPointer(f):
		return w.pointerTo(f.Type, v)
	case v == "" || w.isZero(f.Type, v):
		return ""
	}
	return v
}

// defaultOf returns the default of a field. The default of a struct can contain the same field again: there, defaultOf returns "".
func (w *file) defaultOf(f model.Field) string {
	key := fmt.Sprint(f.Of.Id(), f.Name)
	if w.within[key] {
		return ""
	}
	w.within[key] = true
	defer delete(w.within, key)
	return w.literal(f.Type, f.Default)
}

// isZero reports whether v is the zero value of t in Go.
func (w *file) isZero(t types.Type, v string) bool {
	switch t.Kind {
	case types.Data, types.List:
		return false
	case types.Struct, types.Group, types.Interface, types.Capability, types.Any:
		return v == w.typeName(t)+"{}"
	}
	return v == w.literal(t, types.Value{})
}

// pointerTo returns a pointer to a value.
func (w *file) pointerTo(t types.Type, v string) string {
	switch t.Kind {
	case types.Struct, types.Group, types.Interface:
		return "&" + v
	case types.Text, types.Bool, types.Enum, types.Any, types.Capability:
		return "new(" + v + ")"
	case types.Float, types.List, types.Data:
		if strings.HasPrefix(v, w.typeName(t)) {
			return "new(" + v + ")"
		}
	}
	return "new(" + w.typeName(t) + "(" + v + "))"
}
