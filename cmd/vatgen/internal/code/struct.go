package code

import (
	"fmt"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/schema/types"
)

// isPointer reports whether f is a pointer in Go. Slices need none, because they can be nil. In a union they do: otherwise a member that is
// set to an empty list, which is often nil, would not count as set. Parameters and results are never pointers.
func isPointer(f model.Field) bool {
	return !f.Of.IsTuple && f.Type.Kind != types.Void && (f.IsMember() || (f.IsOptional || f.HasDefault()) && !isSlice(f.Type))
}

func isSlice(t types.Type) bool { return t.Kind == types.List || t.Kind == types.Data }

// writeStruct writes a struct or group.
func (w *file) writeStruct(n *model.Node) {
	fields := w.Fields(n.Own())
	members := slices.DeleteFunc(slices.Clone(fields), func(f model.Field) bool { return !f.IsMember() })
	others := slices.DeleteFunc(slices.Clone(fields), func(f model.Field) bool { return f.IsMember() })
	w.comment(n.Doc)
	declared, used := params(n)
	w.p("type %s%s struct {", n.Name, declared)
	for _, f := range others {
		w.writeField(f)
	}
	unknown := ""
	if len(members) > 0 {
		unknown = w.writeMembers(fields, len(others) > 0)
	}
	w.p("}\n")
	read, write, name := "ReadCapnp", "WriteCapnp", n.Name+used
	if n.IsGroup { // A group is read only by the struct that it is a part of.
		read, write = "read", "write"
	} else {
		w.p("func (*%s) CapnpSize() %s { return %s }\n", name, w.lib("capnp.ObjectSize"), w.size(n.Size))
	}
	w.p("func (x *%s) %s(r %s) {", name, read, w.lib("ref.Reader"))
	for _, f := range others {
		w.readField("r", "x."+f.Name, f)
	}
	if len(members) > 0 {
		w.readUnion(n, members, unknown)
	}
	w.p("}\n\nfunc (x *%s) %s(w %s) {", name, write, w.lib("ref.Writer"))
	for _, f := range others {
		w.writeFieldOf(f)
	}
	if len(members) > 0 {
		w.writeUnion(n, members, unknown)
	}
	w.p("}\n")
}

// size returns the expression for the size of a struct.
func (w *file) size(s capnp.ObjectSize) string {
	var parts []string
	if s.DataSize > 0 {
		parts = append(parts, fmt.Sprintf("DataSize: %d", s.DataSize))
	}
	if s.PointerCount > 0 {
		parts = append(parts, fmt.Sprintf("PointerCount: %d", s.PointerCount))
	}
	return w.lib("capnp.ObjectSize{") + strings.Join(parts, ", ") + "}"
}

// writeField writes the declaration of a field.
func (w *file) writeField(f model.Field) {
	w.comment(f.Doc)
	name, note := w.typeName(f.Type), ""
	switch {
	case f.Type.Kind == types.Void:
		name = "bool"
	case isPointer(f):
		name = "*" + name
	}
	if f.HasDefault() {
		note = " // nil means the default"
		if v := w.literal(f.Type, f.Default); len(v) < 40 && f.Type.Kind != types.Struct && f.Type.Kind != types.List {
			note = " // nil means " + v
		}
	}
	w.p("%s %s%s", f.Name, name, note)
}

// writeMembers writes the declarations of the members of a union. It returns the name of the field for unknown members.
func (w *file) writeMembers(fields []model.Field, hasOthers bool) (unknown string) {
	unknown = "Unknown"
	for slices.ContainsFunc(fields, func(f model.Field) bool { return f.Name == unknown }) {
		unknown += "_"
	}
	first := ""
	for _, f := range fields {
		if f.Member == 0 {
			first = f.Name
		}
	}
	if hasOthers {
		w.p("")
	}
	w.p("// One of these is set. If none is, it is %s.", first)
	for i, f := range fields {
		if !f.IsMember() {
			continue
		}
		if f.Doc != "" && (i == 0 || !fields[i-1].IsMember()) { // This keeps its comment apart from the comment above.
			w.p("")
		}
		w.writeField(f)
	}
	w.p("%s uint16 // the number of a member that only a newer schema has", unknown)
	return unknown
}

// readField writes the statements that set x to a field, a parameter or a result in r, a ref.Reader.
func (w *file) readField(r, x string, f model.Field) {
	switch {
	case f.Type.Kind == types.Group:
		if f.IsMember() {
			w.p("%s = new(%s)", x, w.typeName(f.Type))
		}
		w.p("%s.read(%s)", x, r)
	case hasLiteralDefault(f):
		w.p("if %s.Has(%d) {", r, f.Offset)
		w.readValue(r, x, f)
		w.p("} else {")
		v := w.defaultOf(f)
		if isPointer(f) {
			v = w.pointerTo(f.Type, v)
		}
		w.p("%s = %s\n}", x, v)
	case f.IsOptional, f.IsEndless:
		if f.IsEndless {
			w.p("%s = new(%s)", x, w.typeName(f.Type))
		}
		w.p("if %s.Has(%d) {", r, f.Offset)
		w.readValue(r, x, f)
		w.p("}")
	default:
		w.readValue(r, x, f)
	}
}

func (w *file) readValue(r, x string, f model.Field) {
	switch {
	case f.Type.Kind == types.Void:
		w.p("%s = true", x)
	case f.Type.Kind == types.Struct:
		if isPointer(f) && (!f.IsEndless || f.HasDefault()) { // Otherwise readField has made the struct.
			w.p("%s = new(%s)", x, w.typeName(f.Type))
		}
		w.p("%s.ReadCapnp(%s.Struct(%d))", x, r, f.Offset)
	case isPointer(f):
		w.p("%s = new(%s)", x, w.get(r, f))
	default:
		w.p("%s = %s", x, w.get(r, f))
	}
}

func (w *file) readUnion(n *model.Node, members []model.Field, unknown string) {
	w.p("switch member := r.Uint16(%d); member {", 2*n.Tag)
	for _, f := range members {
		w.p("case %d:", f.Member)
		w.readField("r", "x."+f.Name, f)
	}
	w.p("default:\nx.%s = member\n}", unknown)
}

// writeFieldOf generates the code that copies the field f of a Go struct x into a message.
func (w *file) writeFieldOf(f model.Field) {
	x := "x." + f.Name
	value := w.value(f, x)
	var conditions []string
	switch {
	case f.Type.Kind == types.Group:
		w.p("%s.write(w)", x)
		return
	case f.Type.Kind == types.Void:
		return
	case f.IsMember() && isSlice(f.Type) && f.HasDefault(): // Null would mean the default.
		value = fmt.Sprintf("append(%s{}, *%s...)", w.typeName(f.Type), x)
	case f.IsMember() && isSlice(f.Type): // Null means an empty list, too. So a struct with nothing else stays null.
		conditions = append(conditions, fmt.Sprintf("len(*%s) > 0", x))
	case isPointer(f) && !f.IsMember():
		conditions = append(conditions, x+" != nil")
	}
	if f.HasDefault() && f.Type.IsPointer() && f.Type.Kind != types.Any { // Null means the default, and takes no space.
		conditions = append(conditions, w.differs(f, x))
	}
	set := w.set("w", f, value)
	if len(conditions) > 0 {
		set = fmt.Sprintf("if %s {\n%s\n}", strings.Join(conditions, " && "), set)
	}
	w.p("%s", set)
}

// differs returns the expression that reports whether the field x differs from its default.
func (w *file) differs(f model.Field, x string) string {
	if isPointer(f) {
		x = "*" + x
	}
	normal := w.literal(f.Type, f.Default)
	if f.Type.Kind == types.Text {
		return x + " != " + normal
	}
	return fmt.Sprintf("!%s(%s, %s)", w.lib("ref.Equal"), x, normal)
}

// value returns the value of a field that can be a pointer.
func (w *file) value(f model.Field, x string) string {
	if isPointer(f) && f.Type.Kind != types.Struct && f.Type.Kind != types.Interface {
		return "*" + x
	}
	return x
}

func (w *file) writeUnion(n *model.Node, members []model.Field, unknown string) {
	w.p("union := w.Union(%d, %q, x.%s)", 2*n.Tag, n.Title, unknown)
	for _, f := range members {
		isSet := " != nil"
		if f.Type.Kind == types.Void {
			isSet = ""
		}
		w.p("if x.%s%s {\nunion.Set(%d, %q)", f.Name, isSet, f.Member, f.Name)
		w.writeFieldOf(f)
		w.p("}")
	}
}
