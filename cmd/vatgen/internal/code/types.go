package code

import (
	"cmp"
	"errors"
	"strings"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// in returns a name of a package, as the file has to write it.
func (w *file) in(pkg *model.Package, name string) string {
	if pkg == w.pkg {
		return name
	}
	if pkg.Problem != "" {
		types.Fail(errors.New(pkg.Problem))
	}
	return w.lib(w.nameOf(pkg.Path) + "." + name)
}

// goTypes has the Go types that differ from their names in the schema by more than case.
var goTypes = map[types.Kind]string{types.Void: "struct{}", types.Text: "string", types.Data: "[]byte"}

// typeName returns the Go type for a value of type t.
func (w *file) typeName(t types.Type) string {
	switch t.Kind {
	case types.List:
		return "[]" + w.typeName(*t.Elem)
	case types.Capability:
		return w.lib("ref.Ref")
	case types.Any:
		return w.lib("ref.Any")
	case types.Param:
		return t.Name
	case types.Enum, types.Struct, types.Group, types.Interface:
		return w.derived(t, "")
	}
	return cmp.Or(goTypes[t.Kind], strings.ToLower(t.Name))
}

// derived returns the name of a declared type with a suffix, such as Server, and with its type arguments.
func (w *file) derived(t types.Type, suffix string) string {
	n := w.Node(t.ID)
	return w.in(n.File.Package, n.Name+suffix) + t.Brand.Join("[", w.typeName, "]")
}

// params returns the type parameters of n as declared, such as "[Key, Value any]", and as used: "[Key, Value]".
func params(n *model.Node) (declared, used string) {
	return n.Params.Join("[", types.Type.String, " any]"), n.Params.Join("[", types.Type.String, "]")
}
