package schematext

import (
	"fmt"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/types"
)

// anyType stands for unbound type parameters.
const anyType = "AnyPointer"

// maxParameters is how many type parameters a declaration can use. A damaged schema can have any number.
const maxParameters = 100

// parameters names the type parameters of a declaration, and returns them. Parameters of enclosing types come
// first: in a description, the declaration has them itself, because types are not nested.
func (d *description) parameters(n schema.Node) (all []types.Parameter) {
	if n.Which() == schema.Node_Which_enum {
		return nil
	}
	var names []string
	for _, scope := range slices.Backward(d.Scopes(n)) {
		for i, x := range types.Each(scope.Parameters()) {
			if len(all) == maxParameters {
				types.Fail(types.ErrDamaged)
			}
			p := types.Parameter{Scope: scope.Id(), Index: i}
			if _, isKnown := d.parameterNames[p]; !isKnown {
				d.parameterNames[p] = d.nameParameter(types.Must(x.Name()), names)
			}
			all, names = append(all, p), append(names, d.parameterNames[p])
		}
	}
	return all
}

// nameParameter returns a name for a type parameter that differs from its siblings and from all types.
func (d *description) nameParameter(name string, beside []string) string {
	free := name
	for i := 2; slices.Contains(beside, free) || d.isTaken(free, ofParameters); i++ {
		free = fmt.Sprint(name, i)
	}
	d.names[free] = ofParameters
	return free
}

// methodParameters returns the names of the type parameters of a method of an interface.
func (d *description) methodParameters(of schema.Node, m schema.Method) (names []string) {
	around := d.parameters(of)
	for _, p := range around {
		names = append(names, d.parameterNames[p])
	}
	for i, x := range types.Each(m.ImplicitParameters()) {
		if len(names) >= 2*maxParameters {
			types.Fail(types.ErrDamaged)
		}
		names = append(names, d.nameParameter(types.Must(x.Name()), names))
		for _, id := range []uint64{m.ParamStructType(), m.ResultStructType()} {
			if n, err := d.Find(id); err == nil && isTuple(n) { // The struct also has the type parameters of the method.
				d.parameterNames[types.Parameter{Scope: id, Index: i}] = names[len(names)-1]
			}
		}
	}
	return names[len(around):]
}

// declaredParameters returns the type parameters of a declaration, as in "(Key, Value)".
func (d *description) declaredParameters(n schema.Node) string {
	var names []string
	for _, p := range d.parameters(n) {
		names = append(names, d.parameterNames[p])
	}
	if len(names) == 0 {
		return ""
	}
	return " (" + strings.Join(names, ", ") + ")"
}

// arguments returns the types that n's type parameters stand for in one use, as in "(Text, Item)".
func (d *description) arguments(n schema.Node, brand types.Brand) string {
	var arguments []string
	isBound := false
	for _, p := range d.parameters(n) {
		name := anyType
		bound, isKnown := brand[p.Scope]
		if isKnown && bound == nil { // The type is used inside of this scope.
			name = d.parameterNames[p]
		} else if p.Index < len(bound) && bound[p.Index].IsValid() {
			name = d.typeName(bound[p.Index])
		}
		arguments = append(arguments, name)
		isBound = isBound || name != anyType
	}
	if !isBound {
		return ""
	}
	return "(" + strings.Join(arguments, ", ") + ")"
}

// anyPointer returns the name of a type parameter, or of a built-in type such as AnyPointer or Capability.
func (d *description) anyPointer(t schema.Type_anyPointer) string {
	switch t.Which() {
	case schema.Type_anyPointer_Which_parameter:
		p := types.Parameter{Scope: t.Parameter().ScopeId(), Index: int(t.Parameter().ParameterIndex())}
		if name, isKnown := d.parameterNames[p]; isKnown {
			return name
		}
	case schema.Type_anyPointer_Which_implicitMethodParameter:
		if i := int(t.ImplicitMethodParameter().ParameterIndex()); i < len(d.ofMethod) {
			return d.ofMethod[i]
		}
	case schema.Type_anyPointer_Which_unconstrained:
		switch t.Unconstrained().Which() {
		case schema.Type_anyPointer_unconstrained_Which_struct:
			return "AnyStruct"
		case schema.Type_anyPointer_unconstrained_Which_list:
			return "AnyList"
		case schema.Type_anyPointer_unconstrained_Which_capability:
			return "Capability"
		}
	}
	return anyType
}
