package types

import (
	"fmt"
	"slices"

	"capnproto.org/go/capnp/v3/std/capnp/schema"
)

// These are how many names a type can have, and how many type parameters a declaration. In a damaged schema, a type can contain itself.
const (
	maxNames        = 200 // The work of Type.In grows with their square, for each value.
	maxTrustedNames = 10_000
)

// Type reads a type. It fails like Fail.
func (s *Nodes) Type(t schema.Type) Type { return (&typeReader{Nodes: s}).typ(t) }

// Use reads the use of the declaration with an id. It fails like Fail.
func (s *Nodes) Use(id uint64, brand schema.Brand) Branded {
	return Branded{id, (&typeReader{Nodes: s}).brand(brand)}
}

// Parameters returns the type parameters of n, after those of the types around it. Each stands for itself, and has its name. It fails like
// Fail.
func (s *Nodes) Parameters(n schema.Node) (all Brand) {
	r := typeReader{Nodes: s}
	for _, scope := range slices.Backward(s.Scopes(n)) {
		all = append(all, r.parameters(scope)...)
	}
	return all
}

// A typeReader reads one type.
type typeReader struct {
	*Nodes
	names int // so far
}

func (r *typeReader) count() {
	if r.names++; r.names > maxTrustedNames || r.names > maxNames && !r.IsTrusted {
		Fail(ErrDamaged)
	}
}

func (r *typeReader) typ(from schema.Type) Type {
	if r.count(); int(from.Which()) >= len(Basic) {
		Fail(fmt.Errorf("the type %v is not known", from.Which()))
	}
	t := Basic[from.Which()]
	switch t.Kind {
	case List:
		t.Elem = new(r.typ(Must(from.List().ElementType())))
	case Enum:
		t.ID = from.Enum().TypeId()
	case Struct:
		t.Branded = Branded{from.StructType().TypeId(), r.brand(Must(from.StructType().Brand()))}
	case Interface:
		t.Branded = Branded{from.Interface().TypeId(), r.brand(Must(from.Interface().Brand()))}
	case Any:
		return anyPointer(from.AnyPointer())
	}
	return t
}

func anyPointer(from schema.Type_anyPointer) Type {
	switch from.Which() {
	case schema.Type_anyPointer_Which_parameter:
		return Type{Kind: Param, Param: Parameter{from.Parameter().ScopeId(), int(from.Parameter().ParameterIndex())}}
	case schema.Type_anyPointer_Which_implicitMethodParameter:
		return Type{Kind: Param, Param: Parameter{Index: int(from.ImplicitMethodParameter().ParameterIndex())}}
	case schema.Type_anyPointer_Which_unconstrained:
		if kind := int(from.Unconstrained().Which()); kind < len(Pointers) {
			return Pointers[kind]
		}
	}
	return AnyPointer
}

func (r *typeReader) brand(from schema.Brand) (b Brand) {
	for _, scope := range Each(from.Scopes()) {
		switch r.count(); scope.Which() {
		case schema.Brand_Scope_Which_inherit: // The type is used inside of this scope, so that node is known.
			b = append(b, r.parameters(r.byID[scope.ScopeId()])...)
		case schema.Brand_Scope_Which_bind:
			for i, x := range Each(scope.Bind()) {
				if r.count(); x.Which() == schema.Brand_Binding_Which_type { // Other parameters stay unbound.
					b = append(b, Arg{Parameter{scope.ScopeId(), i}, r.typ(Must(x.Type()))})
				}
			}
		}
	}
	return b
}

// parameters returns the type parameters that n itself declares.
func (r *typeReader) parameters(n schema.Node) (all Brand) {
	for i, x := range Each(n.Parameters()) {
		r.count()
		p := Parameter{n.Id(), i}
		all = append(all, Arg{p, Type{Kind: Param, Name: Must(x.Name()), Param: p}})
	}
	return all
}
