package types

import (
	"reflect"
	"slices"
	"strings"
)

// A Kind is a kind of types.
type Kind uint8

// The kinds from Text on are pointers.
const (
	Void Kind = iota
	Bool
	Int
	Uint
	Float
	Enum
	Group // like a struct, but its fields are in the struct around it
	Text
	Data
	List
	Struct
	Interface
	Capability // any interface
	Any        // AnyPointer, AnyStruct or AnyList
	Param      // a type parameter that is not bound, and so stands for any pointer
)

// A Type is the type of a value. It is large, so the methods that run for each value take a pointer.
type Type struct {
	Kind    Kind
	Bits    uint32    // the size of a number, a boolean or an enum
	Name    string    // of a built-in type, such as UInt8. Users of this package may name the others.
	Branded           // of Enum, Group, Struct and Interface
	Elem    *Type     // of List
	Param   Parameter // of Param
}

// A Branded is the use of a declaration.
type Branded struct {
	ID    uint64
	Brand Brand // binds its type parameters, and those of enclosing types
}

// A Brand binds type parameters. Those that it lacks stand for any pointer.
type Brand []Arg

// An Arg is a type parameter with the type that it stands for.
type Arg struct {
	Parameter
	Type Type
}

// A Parameter is a type parameter: the node that declares it, and its index there. Scope is 0 for one of a method.
type Parameter struct {
	Scope uint64
	Index int
}

// Basic has a type for each schema.Type_Which, and Pointers one for each kind of an unconstrained pointer, in the order of schema.capnp.
var (
	Basic = [...]Type{
		{Kind: Void, Name: "Void"}, {Kind: Bool, Bits: 1, Name: "Bool"},
		{Kind: Int, Bits: 8, Name: "Int8"}, {Kind: Int, Bits: 16, Name: "Int16"}, {Kind: Int, Bits: 32, Name: "Int32"}, {Kind: Int, Bits: 64, Name: "Int64"},
		{Kind: Uint, Bits: 8, Name: "UInt8"}, {Kind: Uint, Bits: 16, Name: "UInt16"}, {Kind: Uint, Bits: 32, Name: "UInt32"}, {Kind: Uint, Bits: 64, Name: "UInt64"},
		{Kind: Float, Bits: 32, Name: "Float32"}, {Kind: Float, Bits: 64, Name: "Float64"},
		{Kind: Text, Name: "Text"}, {Kind: Data, Name: "Data"}, {Kind: List, Name: "List"},
		{Kind: Enum, Bits: 16}, {Kind: Struct}, {Kind: Interface}, AnyPointer,
	}
	Pointers   = [...]Type{AnyPointer, {Kind: Any, Name: "AnyStruct"}, {Kind: Any, Name: "AnyList"}, {Kind: Capability, Name: "Capability"}}
	AnyPointer = Type{Kind: Any, Name: "AnyPointer"}
)

// IsPointer reports whether a message has pointers to values of the type.
func (t *Type) IsPointer() bool { return t.Kind >= Text }

// IsCapability reports whether the type is an interface, or Capability.
func (t *Type) IsCapability() bool { return t.Kind == Interface || t.Kind == Capability }

// IsAny reports whether the type allows any pointer.
func (t *Type) IsAny() bool { return t.Kind == Param || t.Name == AnyPointer.Name }

// String returns the type in the schema language, if all its parts have names.
func (t Type) String() string {
	if t.Kind == List {
		return "List(" + t.Elem.String() + ")"
	}
	return t.Name + t.Brand.Join("(", Type.String, ")")
}

// In returns t, a type in a declaration, as it is where b binds the parameters of that declaration.
func (t Type) In(b Brand) Type {
	switch {
	case len(b) == 0:
	case t.Kind == Param:
		if bound, found := b.find(t.Param); found && bound.IsPointer() { // In a damaged schema, it can be a number.
			return bound
		}
	case t.Kind == List:
		t.Elem = new(t.Elem.In(b))
	case t.Kind == Group:
		t.Brand = b
	default:
		t.Branded = t.Branded.In(b)
	}
	return t
}

// In is like [Type.In].
func (of Branded) In(b Brand) Branded {
	of.Brand = slices.Clone(of.Brand)
	for i, arg := range of.Brand {
		of.Brand[i].Type = arg.Type.In(b)
	}
	return of
}

// Arg returns the type that p stands for.
func (b Brand) Arg(p Parameter) Type {
	t, _ := b.find(p)
	return t
}

func (b Brand) find(p Parameter) (t Type, found bool) {
	for i := range b {
		if b[i].Parameter == p {
			return b[i].Type, true
		}
	}
	return AnyPointer, false
}

// Equal reports whether two brands bind the same parameters to the same types.
func (b Brand) Equal(other Brand) bool {
	return len(b) == len(other) && (len(b) == 0 || reflect.DeepEqual(b, other))
}

// Join returns the names of the types in b between two brackets, as in "(Text, Item)", or "" if b has none.
func (b Brand) Join(opening string, name func(Type) string, closing string) string {
	if len(b) == 0 {
		return ""
	}
	names := make([]string, len(b))
	for i, arg := range b {
		names[i] = name(arg.Type)
	}
	return opening + strings.Join(names, ", ") + closing
}
