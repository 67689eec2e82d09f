package typescript

import (
	"slices"
	"strings"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// typeOf returns the type of a value.
func (w *file) typeOf(t types.Type, as role) string {
	switch t.Kind {
	case types.Void:
		return "null"
	case types.Bool:
		return "boolean"
	case types.Int, types.Uint, types.Float:
		return number(t, as)
	case types.Text:
		return "string"
	case types.Data:
		if as == argument {
			return "Uint8Array"
		}
		return "Uint8Array<ArrayBuffer>" // without the type argument, new Blob refuses it
	case types.List:
		elem := w.typeOf(*t.Elem, as)
		if strings.Contains(elem, " ") && !strings.HasSuffix(elem, ">") {
			elem = "(" + elem + ")"
		}
		return elem + "[]"
	case types.Enum:
		return w.use(t, value)
	case types.Struct, types.Group:
		return w.use(t, as)
	case types.Interface:
		return w.reference(t, as)
	case types.Param:
		return t.Name
	}
	return "any"
}

// number returns the type of a number. 64 bits do not fit into a number of JavaScript, but an argument that fits may be one.
func number(t types.Type, as role) string {
	switch {
	case t.Kind == types.Float || t.Bits < 64:
		return "number"
	case as == argument:
		return "number | bigint"
	}
	return "bigint"
}

// reference returns the type of a reference. An argument can also be an object, or a function in its place.
func (w *file) reference(t types.Type, as role) string {
	name := w.use(t, value)
	if as != argument {
		return w.lib("RpcStub") + "<" + name + ">"
	}
	if len(w.Methods(t)) == 1 && len(w.Supers(t)) == 0 {
		name += " | " + w.use(t, function)
	}
	return name
}

// use returns the name of a declared type in a role, with its type arguments. Those of interfaces are values in all roles.
func (w *file) use(t types.Type, as role) string {
	name := w.need(w.Node(t.ID), as)
	if t.Kind == types.Interface {
		as = value
	}
	return name + t.Brand.Join("<", func(arg types.Type) string { return w.typeOf(arg, as) }, ">")
}

// keywords cannot be the names of parameters.
var keywords = strings.Fields("arguments await break case catch class const continue debugger default delete do else enum eval export extends false " +
	"finally for function if implements import in instanceof interface let new null package private protected public return static super " +
	"switch this throw true try typeof var void while with yield")

// local returns the name of a parameter.
func local(name string) string {
	if slices.Contains(keywords, name) {
		return name + "_"
	}
	return name
}
