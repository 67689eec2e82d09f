package schematext

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	jsonapi "capnproto.org/go/capnp/v3/std/capnp/compat/json"
	"capnproto.org/go/capnp/v3/std/capnp/schema"
	"capnproto.org/go/capnp/v3/std/capnp/stream"

	"github.com/vatwork/vatwork/internal/types"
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
	ofMethod       []string // type parameters of the method that is being declared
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
		parameters := d.declaredParameters(n)
		fmt.Fprintf(d, "struct %s @%#x%s%s {\n", d.nameOf(n), n.Id(), parameters, d.annotations(n))
		d.declareFields(n, "  ")
	case schema.Node_Which_enum:
		fmt.Fprintf(d, "enum %s @%#x {\n", d.nameOf(n), n.Id())
		for i, e := range types.Each(n.Enum().Enumerants()) {
			fmt.Fprintf(d, "  %s @%d%s;\n", types.Must(e.Name()), i, d.annotations(e))
		}
	}
	d.WriteString("}\n")
}

func (d *description) declareInterface(n schema.Node) {
	parameters := d.declaredParameters(n)
	fmt.Fprintf(d, "interface %s @%#x%s", d.nameOf(n), n.Id(), parameters)
	var supers []string
	for _, above := range types.Each(n.Interface().Superclasses()) {
		supers = append(supers, d.use(types.Brand(nil).Use(above.Id(), types.Must(above.Brand()))))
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
	d.ofMethod = d.methodParameters(of, m)
	params := d.tuple(types.Brand(nil).Use(m.ParamStructType(), types.Must(m.ParamBrand())))
	results := d.tuple(types.Brand(nil).Use(m.ResultStructType(), types.Must(m.ResultBrand())))
	if len(d.ofMethod) > 0 {
		params = "[" + strings.Join(d.ofMethod, ", ") + "] " + params
	}
	return params + " -> " + results
}

// isTuple reports whether the compiler generated the struct for the parameters or results of a method. Other structs have a
// scope.
func isTuple(n schema.Node) bool { return n.ScopeId() == 0 }

// tuple returns the parameters or results of a method: their fields, or the name of their struct.
func (d *description) tuple(of types.Branded) string {
	if of.ID == stream.StreamResult_TypeID {
		return "stream"
	}
	n := types.Must(d.FindKind(of.ID, schema.Node_Which_structNode))
	if !isTuple(n) {
		return d.use(of)
	}
	all := types.Must(types.Fields(n))
	list := make([]string, len(all))
	for i, f := range all {
		if f.Which() != schema.Field_Which_slot {
			types.Fail(fmt.Errorf("%s is a group, which parameters and results do not have", f.Name))
		}
		list[i] = f.Name + " :" + d.slot(f.Slot())
	}
	return "(" + strings.Join(list, ", ") + ")"
}

const maxIndent = 200

// declareFields writes the fields of a struct or group.
func (d *description) declareFields(n schema.Node, indent string) {
	if len(indent) > maxIndent || d.Len() > maxText { // In a damaged schema, a group can contain itself.
		types.Fail(errors.New("the schema has too many groups in each other"))
	}
	isOpen := false
	for _, f := range types.Must(types.Fields(n)) {
		if f.IsInUnion() != isOpen && !types.IsUnion(n) {
			isOpen = !isOpen
			if isOpen {
				fmt.Fprintf(d, "%sunion {\n", indent)
				indent += "  "
			} else {
				indent = indent[2:]
				fmt.Fprintf(d, "%s}\n", indent)
			}
		}
		if f.Which() == schema.Field_Which_group {
			d.declareGroup(f, indent)
			continue
		}
		ordinal := uint16(0)
		if f.Ordinal().Which() == schema.Field_ordinal_Which_explicit {
			ordinal = f.Ordinal().Explicit()
		}
		fmt.Fprintf(d, "%s%s @%d :%s%s;\n", indent, f.Name, ordinal, d.slot(f.Slot()), d.annotations(f))
	}
	if isOpen {
		fmt.Fprintf(d, "%s}\n", indent[2:])
	}
}

func (d *description) declareGroup(f types.Field, indent string) {
	group := types.Must(d.FindKind(f.Group().TypeId(), schema.Node_Which_structNode))
	kind := "group"
	if types.IsUnion(group) {
		kind = "union"
	}
	ordinal := ""
	if f.Ordinal().Which() == schema.Field_ordinal_Which_explicit { // Old unions have an ordinal, which moves their other fields.
		ordinal = fmt.Sprintf(" @%d!", f.Ordinal().Explicit())
	}
	fmt.Fprintf(d, "%s%s%s :%s%s {\n", indent, f.Name, ordinal, kind, d.annotations(f))
	d.declareFields(group, indent+"  ")
	fmt.Fprintf(d, "%s}\n", indent)
}

// typeName returns a type in the schema language.
func (d *description) typeName(t types.Type) string {
	switch t.Which() {
	case schema.Type_Which_list:
		return "List(" + d.typeName(types.Must(t.Element())) + ")"
	case schema.Type_Which_enum, schema.Type_Which_structType, schema.Type_Which_interface:
		return d.use(types.Must(t.Named()))
	case schema.Type_Which_anyPointer:
		return d.anyPointer(t.AnyPointer())
	}
	name := t.Which().String() // such as uint8
	if strings.HasPrefix(name, "uint") {
		return "UInt" + name[4:]
	}
	return strings.ToUpper(name[:1]) + name[1:]
}

// annotations returns the annotations of json.capnp on a declaration, in the schema language. It leaves
// out damaged ones.
func (d *description) annotations(of types.Annotated) string {
	var b strings.Builder
	all, _ := of.Annotations()
	for i := range types.Length(all) {
		a := all.At(i)
		switch a.Id() {
		case jsonapi.Name:
			if p, err := types.Pointer(a.Value()); err == nil {
				fmt.Fprintf(&b, " $Json.name(%s)", quoted(p.Text()))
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
