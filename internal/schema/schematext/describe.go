package schematext

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	jsonapi "capnproto.org/go/capnp/v3/std/capnp/compat/json"
	"capnproto.org/go/capnp/v3/std/capnp/schema"
	"capnproto.org/go/capnp/v3/std/capnp/stream"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// File returns a schema file that declares interfaces and all types that they use.
func File(s *types.Nodes, interfaces []types.Branded) (text string, err error) {
	defer types.Recover(&err)
	d := newDescription(s)
	for _, of := range interfaces {
		d.ids = append(d.ids, of.ID)
	}
	for i := 0; i < len(d.ids); i++ {
		if d.Len() > maxText {
			return "", fmt.Errorf("the description has more than %d MiB", maxText>>20)
		}
		if len(d.ids) > maxTypes {
			return "", fmt.Errorf("the object has more than %d types", maxTypes)
		}
		if i > 0 {
			d.WriteString("\n")
		}
		d.declare(types.Must(d.Find(d.ids[i])))
	}
	var head string
	if len(interfaces) > 0 {
		head = fmt.Sprintf("@%#x;\n", interfaces[0].ID^1|1<<63) // A new id for the file. The highest bit must be set.
	}
	if d.hasJSON {
		head += "using Json = import \"/capnp/compat/json.capnp\";\n"
	}
	return head + "\n" + d.String(), nil
}

// Signature returns the type parameters, the parameters and the results of a method in the schema language.
func Signature(s *types.Nodes, m types.Method) (text string, err error) {
	defer types.Recover(&err)
	n := types.Must(s.FindKind(m.InterfaceID, schema.Node_Which_interface))
	methods := types.Must(n.Interface().Methods())
	if int(m.MethodID) >= methods.Len() {
		return "", types.ErrDamaged
	}
	return newDescription(s).signature(n, methods.At(int(m.MethodID))), nil
}

// Limits of a description.
const (
	maxTypes = 10_000
	maxText  = 64 << 20 // bytes
)

// A description is a schema file that is being written.
type description struct {
	*types.Nodes
	strings.Builder
	ids      []uint64          // declared, or still to be declared
	names    map[string]uint64 // ids of the declared names; type parameters have ofParameters
	nameOfID map[uint64]string
	same     map[string]int // how many other types share each name
	hasJSON  bool           // the file uses json.capnp
	defaults literals       // Its limits are for their sum: a damaged schema can use one value in many places.

	parameterNames map[types.Parameter]string
}

// ofParameters stands for the id of type parameters in names.
const ofParameters = 0

func newDescription(s *types.Nodes) *description {
	return &description{
		Nodes: s, names: map[string]uint64{}, nameOfID: map[uint64]string{}, same: map[string]int{}, parameterNames: map[types.Parameter]string{},
		defaults: literals{Nodes: s},
	}
}

// nameOf returns a name for n that is unique in the description.
func (d *description) nameOf(n schema.Node) string {
	if name, isKnown := d.nameOfID[n.Id()]; isKnown {
		return name
	}
	name := types.Name(n)
	if d.isTaken(name, n.Id()) { // It is inside another type.
		name = strings.ReplaceAll(types.ScopedName(n), ".", "")
	}
	for base := name; d.isTaken(name, n.Id()); name = base + strconv.Itoa(d.same[base]+1) {
		d.same[base]++
	}
	d.names[name], d.nameOfID[n.Id()] = n.Id(), name
	return name
}

func (d *description) isTaken(name string, by uint64) bool {
	id, found := d.names[name]
	return found && id != by
}

// jsonTypes are the structs of json.capnp. The description imports them, because the C++ tool rejects other declarations.
var jsonTypes = map[uint64]string{
	jsonapi.Value_TypeID: "Value", jsonapi.Value_Field_TypeID: "Value.Field", jsonapi.Value_Call_TypeID: "Value.Call",
}

// use returns the name of a type with its brand, and adds the type to the description.
func (d *description) use(of types.Branded) string {
	if name, isJSON := jsonTypes[of.ID]; isJSON {
		d.hasJSON = true
		return "Json." + name
	}
	n := types.Must(d.Find(of.ID))
	if !slices.Contains(d.ids, of.ID) {
		d.ids = append(d.ids, of.ID)
	}
	arguments := d.arguments(n, of.Brand)
	return d.nameOf(n) + arguments
}

func (d *description) declare(n schema.Node) {
	switch n.Which() {
	case schema.Node_Which_interface:
		d.declareInterface(n)
	case schema.Node_Which_structNode:
		fmt.Fprintf(d, "struct %s%s {\n", d.head(n), d.annotations(n))
		d.declareFields(types.Must(d.Layout(n.Id())), "  ")
	case schema.Node_Which_enum:
		fmt.Fprintf(d, "enum %s {\n", d.head(n))
		for i, e := range types.Each(n.Enum().Enumerants()) {
			fmt.Fprintf(d, "  %s @%d%s;\n", types.Must(e.Name()), i, d.annotations(e))
		}
	}
	d.WriteString("}\n")
}

// head returns the name, the id and the type parameters of a declaration.
func (d *description) head(n schema.Node) string {
	parameters := d.parameters(n).Join(" (", types.Type.String, ")") // They get their names first.
	return fmt.Sprintf("%s @%#x%s", d.nameOf(n), n.Id(), parameters)
}

func (d *description) declareInterface(n schema.Node) {
	d.WriteString("interface " + d.head(n))
	var supers []string
	for _, above := range types.Each(n.Interface().Superclasses()) {
		supers = append(supers, d.use(d.Use(above.Id(), types.Must(above.Brand()))))
	}
	if len(supers) > 0 {
		fmt.Fprintf(d, " extends(%s)", strings.Join(supers, ", "))
	}
	d.WriteString(" {\n")
	for i, m := range types.Each(n.Interface().Methods()) {
		fmt.Fprintf(d, "  %s @%d %s;\n", types.Must(m.Name()), i, d.signature(n, m))
	}
}

// signature returns the type parameters, the parameters and the results of a method of an interface.
func (d *description) signature(of schema.Node, m schema.Method) string {
	generics := d.methodParameters(of, m)
	params := d.tuple(d.Use(m.ParamStructType(), types.Must(m.ParamBrand())))
	results := d.tuple(d.Use(m.ResultStructType(), types.Must(m.ResultBrand())))
	return generics + params + " -> " + results
}

// tuple returns the parameters or results of a method: their fields, or the name of their struct.
func (d *description) tuple(of types.Branded) string {
	if of.ID == stream.StreamResult_TypeID {
		return "stream"
	}
	l := types.Must(d.Layout(of.ID))
	if !l.IsTuple {
		return d.use(of)
	}
	list := make([]string, len(l.Fields))
	for i, f := range l.Fields {
		if f.Type.Kind == types.Group {
			types.Fail(fmt.Errorf("%s is a group, which parameters and results do not have", f.Name))
		}
		list[i] = f.Name + " :" + d.slot(f)
	}
	return "(" + strings.Join(list, ", ") + ")"
}

const maxIndent = 200

// declareFields writes the fields of a struct or group.
func (d *description) declareFields(l types.Layout, indent string) {
	if len(indent) > maxIndent || d.Len() > maxText { // In a damaged schema, a group can contain itself.
		types.Fail(errors.New("the schema has too many groups in each other"))
	}
	for i, f := range l.Fields {
		if l.IsUnion || !f.IsMember() {
			d.declareField(f, indent)
			continue
		}
		if i == 0 || !l.Fields[i-1].IsMember() {
			d.WriteString(indent + "union {\n")
		}
		d.declareField(f, indent+"  ")
		if i+1 == len(l.Fields) || !l.Fields[i+1].IsMember() {
			d.WriteString(indent + "}\n")
		}
	}
}

func (d *description) declareField(f types.Field, indent string) {
	if f.Type.Kind != types.Group {
		fmt.Fprintf(d, "%s%s @%d :%s%s;\n", indent, f.Name, f.Number, d.slot(f), d.annotations(f.Declared))
		return
	}
	group, kind, ordinal := types.Must(d.Layout(f.Type.ID)), "group", ""
	if group.IsUnion {
		kind = "union"
	}
	if f.Declared.Ordinal().Which() == schema.Field_ordinal_Which_explicit { // Old unions have an ordinal, which moves their other fields.
		ordinal = fmt.Sprintf(" @%d!", f.Number)
	}
	fmt.Fprintf(d, "%s%s%s :%s%s {\n", indent, f.Name, ordinal, kind, d.annotations(f.Declared))
	d.declareFields(group, indent+"  ")
	d.WriteString(indent + "}\n")
}

// typeName returns a type in the schema language.
func (d *description) typeName(t types.Type) string {
	switch t.Kind {
	case types.List:
		return "List(" + d.typeName(*t.Elem) + ")"
	case types.Enum, types.Struct, types.Interface:
		return d.use(t.Branded)
	case types.Param:
		return cmp.Or(d.parameterNames[t.Param], types.AnyPointer.Name)
	}
	return t.Name
}

// annotations returns the annotations of json.capnp on a declaration, in the schema language. It leaves
// out damaged ones.
func (d *description) annotations(of types.Annotated) string {
	var b strings.Builder
	all, _ := of.Annotations()
	for _, a := range types.Each(all, nil) {
		switch a.Id() {
		case jsonapi.Name:
			if v, err := types.ValueOf(a.Value()); err == nil {
				fmt.Fprintf(&b, " $Json.name(%s)", quoted(v.Ptr.Text()))
			}
		case jsonapi.Flatten:
			fmt.Fprintf(&b, " $Json.flatten(%s)", argumentList(a, "prefix"))
		case jsonapi.Discriminator:
			fmt.Fprintf(&b, " $Json.discriminator(%s)", argumentList(a, "name", "valueName"))
		case jsonapi.Base64:
			b.WriteString(" $Json.base64")
		case jsonapi.Hex:
			b.WriteString(" $Json.hex")
		}
	}
	d.hasJSON = d.hasJSON || b.Len() > 0
	return b.String()
}

// argumentList returns the texts in the struct that is the value of an annotation, as in `name = "kind"`.
func argumentList(a schema.Annotation, names ...string) string {
	var all []string
	for i, name := range names {
		if text, err := types.Argument(a, uint16(i)); err == nil && text != "" {
			all = append(all, name+" = "+quoted(text))
		}
	}
	return strings.Join(all, ", ")
}
