package code

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// writeEnum writes a type with its values.
func (w *file) writeEnum(n *model.Node) {
	w.comment(n.Doc)
	w.p("type %s uint16\n\nconst (", n.Name)
	for i, e := range n.Enumerants {
		w.comment(n.DocOf(i))
		if i == 0 {
			w.p("%s %s = iota", n.Name+e.Name, n.Name)
		} else {
			w.p("%s", n.Name+e.Name)
		}
	}
	w.p(")\n")
	list := n.Unexported("names")
	w.p("var %s = []string{%s}\n", list, join(n.Enumerants, func(e model.Enumerant) string { return strconv.Quote(e.Text) }))
	w.p("// String returns the name in the schema, or the number of a value that only a newer schema has.")
	w.p("func (x %s) String() string { return %s(%s, x) }\n", n.Name, w.lib("ref.EnumName"), list)
	w.p("func (x %s) MarshalText() ([]byte, error) { return []byte(x.String()), nil }\n", n.Name)
	w.p("func (x *%s) UnmarshalText(text []byte) error { return %s(%s, text, x) }\n", n.Name, w.lib("ref.ParseEnum"), list)
}

// enumerant returns the name of a value.
func (w *file) enumerant(t types.Type, number uint64) string {
	n := w.Node(t.ID)
	if number < uint64(len(n.Enumerants)) {
		return w.in(n.File.Package, n.Name+n.Enumerants[number].Name)
	}
	return fmt.Sprintf("%s(%d)", w.typeName(t), number)
}

// writeConst writes a constant, or a variable where Go has no constants of its type.
func (w *file) writeConst(n *model.Node) {
	t, value := w.Const(n)
	if t.Kind == types.Void {
		return
	}
	w.comment(n.Doc)
	v := w.literal(t, value)
	switch {
	case t.IsPointer() && t.Kind != types.Text, t.Kind == types.Float && strings.Contains(v, "math."):
		w.p("var %s = %s\n", n.Name, v)
	case t.Kind == types.Int || t.Kind == types.Uint || t.Kind == types.Float:
		w.p("const %s %s = %s\n", n.Name, w.typeName(t), v)
	default:
		w.p("const %s = %s\n", n.Name, v)
	}
}
