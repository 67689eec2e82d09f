package typescript

import (
	"fmt"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// oneOf is the TypeScript helper for unions.
const oneOf = `/** Exactly one of the members. If only a newer schema has the member, none is set, and $unknown is its number. */
type OneOf<T> = { [K in keyof T]: Pick<T, K> & { [Other in Exclude<keyof T, K>]?: undefined } & { $unknown?: number } }[keyof T]
`

// declare returns the declaration of a type.
func (w *file) declare(d declaration) string {
	name := w.names[d.Node] + suffixes[d.role] + d.Params.Join("<", types.Type.String, ">")
	switch {
	case d.role == function:
		m := w.Methods(d.Node.Own())[0]
		return comment("", "Can take the place of "+w.names[d.Node]+".") +
			fmt.Sprintf("export type %s = (%s) => %s\n", name, w.parameters(m, value), w.functionResult(m))
	case d.Which() == schema.Node_Which_enum:
		return comment("", d.Doc) + "export type " + name + " = " + enumerants(d.Node) + "\n"
	case d.Which() == schema.Node_Which_interface:
		return comment("", d.Doc) + w.interfaceOf(d.Node, name)
	}
	return comment("", d.Doc) + w.structOf(d, name)
}

func enumerants(n *model.Node) string {
	var names []string
	for _, e := range n.Enumerants {
		names = append(names, fmt.Sprintf("%q", e.Text))
	}
	if len(names) == 0 {
		return "never"
	}
	return strings.Join(names, " | ")
}

// structOf returns the type of a struct or group.
func (w *file) structOf(d declaration, name string) string {
	fields, members := "", ""
	for _, f := range w.Fields(d.Node.Own()) {
		if f.IsMember() {
			members += w.field(f, "", d.role)
		} else {
			fields += w.field(f, map[role]string{argument: "?"}[d.role], d.role)
		}
	}
	if members == "" {
		return "export interface " + name + " {\n" + fields + "}\n"
	}
	w.uses["OneOf"] = true
	union := "OneOf<{\n" + members + "}>"
	if d.role == argument {
		union = "Partial<" + union + ">"
	}
	if fields != "" {
		union = "{\n" + fields + "} & " + union
	}
	return "export type " + name + " = " + union + "\n"
}

func (w *file) field(f model.Field, mark string, as role) string {
	t := w.typeOf(f.Type, as)
	if as == value && (f.IsOptional || f.IsEndless) { // Otherwise, reading a null struct would never end.
		t += " | null"
	}
	return comment("  ", f.Doc) + "  " + types.Property(f.Schema) + mark + ": " + t + "\n"
}

// interfaceOf returns the type of an interface. Objects that a page passes to Go have this type,
// too.
func (w *file) interfaceOf(n *model.Node, name string) string {
	supers := []string{w.lib("RpcTarget")}
	for _, t := range w.Supers(n.Own()) {
		supers = append(supers, w.use(t, value))
	}
	s := "export interface " + name + " extends " + strings.Join(supers, ", ") + " {\n"
	for _, m := range w.Methods(n.Own()) {
		doc := m.Doc
		if slices.Contains(ownMethods, m.Schema) {
			doc += "\nPages can't call this method, because references have a method " + m.Schema + " themselves."
		}
		s += comment("  ", doc) + "  " + m.Schema + "(" + w.parameters(m, argument) + "): " + w.results(m, value) + "\n"
	}
	return s + "}\n"
}

// ownMethods are the names in a reference of package capnweb that are not sent to the object.
var ownMethods = strings.Fields("catch constructor dup finally hasOwnProperty isPrototypeOf map onRpcBroken propertyIsEnumerable then " +
	"toLocaleString toString valueOf")

func (w *file) parameters(m model.Method, as role) string {
	var all []string
	for _, f := range m.Params.Fields {
		all = append(all, local(f.Schema)+": "+w.typeOf(f.Type, as))
	}
	return strings.Join(all, ", ")
}

// functionResult returns the type that a function returns, which need not be a promise.
func (w *file) functionResult(m model.Method) string {
	if len(m.Results.Fields) == 0 {
		return "void"
	}
	return w.value(m, argument) + " | " + w.results(m, argument)
}

func (w *file) results(m model.Method, as role) string {
	if len(m.Results.Fields) == 0 {
		return "void" // An object of a page can also return a promise then.
	}
	return "Promise<" + w.value(m, as) + ">"
}

// value returns the type of the results of a method: one value, or an object with several.
func (w *file) value(m model.Method, as role) string {
	fields := m.Results.Fields
	if len(fields) == 1 {
		return w.result(fields[0], as)
	}
	all := make([]string, len(fields))
	for i, f := range fields {
		all[i] = types.Property(f.Schema) + ": " + w.result(f, as)
	}
	return "{ " + strings.Join(all, "; ") + " }"
}

// result returns the type of a result. Package capnweb turns an interface into a reference.
func (w *file) result(f model.Field, as role) string {
	if f.Type.Kind == types.Interface {
		return w.use(f.Type, value)
	}
	return w.typeOf(f.Type, as)
}

func comment(indent, text string) string {
	text = strings.ReplaceAll(strings.TrimSpace(text), "*/", "* /")
	if text == "" {
		return ""
	}
	lines := strings.Split(text, "\n")
	if len(lines) == 1 {
		return indent + "/** " + text + " */\n"
	}
	s := indent + "/**\n"
	for _, line := range lines {
		s += strings.TrimRight(indent+" * "+line, " ") + "\n"
	}
	return s + indent + " */\n"
}
