package schematext

import (
	"fmt"
	"slices"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// maxParameters is how many type parameters a declaration can use. A damaged schema can have any number.
const maxParameters = 200

// parameters names the type parameters of a declaration, and returns them. Parameters of enclosing types come
// first: in a description, the declaration has them itself, because types are not nested.
func (d *description) parameters(n schema.Node) types.Brand {
	if n.Which() == schema.Node_Which_enum {
		return nil
	}
	all := d.Parameters(n)
	for i, p := range all {
		if _, isKnown := d.parameterNames[p.Parameter]; !isKnown {
			d.parameterNames[p.Parameter] = d.nameParameter(p.Type.Name, all[:i])
		}
		all[i].Type.Name = d.parameterNames[p.Parameter]
	}
	return all
}

// nameParameter returns a name for a type parameter that differs from its siblings and from all types.
func (d *description) nameParameter(name string, beside types.Brand) string {
	if len(beside) >= maxParameters {
		types.Fail(types.ErrDamaged)
	}
	free := name
	for i := 2; d.isTaken(free, ofParameters) || slices.ContainsFunc(beside, func(p types.Arg) bool { return p.Type.Name == free }); i++ {
		free = fmt.Sprint(name, i)
	}
	d.names[free] = ofParameters
	return free
}

// methodParameters names the type parameters of a method of an interface, and returns them, as in "[Key, Value] ".
func (d *description) methodParameters(of schema.Node, m schema.Method) string {
	all := d.parameters(of)
	around := len(all)
	for i, x := range types.Each(m.ImplicitParameters()) {
		name := d.nameParameter(types.Must(x.Name()), all)
		all = append(all, types.Arg{Type: types.Type{Name: name}})
		d.parameterNames[types.Parameter{Index: i}] = name
		for _, id := range []uint64{m.ParamStructType(), m.ResultStructType()} {
			if n, err := d.Find(id); err == nil && n.ScopeId() == 0 { // A tuple declares them again.
				d.parameterNames[types.Parameter{Scope: id, Index: i}] = name
			}
		}
	}
	return all[around:].Join("[", types.Type.String, "] ")
}

// arguments returns the types that n's type parameters stand for in one use, as in "(Text, Item)", or "" if none is bound.
func (d *description) arguments(n schema.Node, brand types.Brand) string {
	isBound := false
	text := d.parameters(n).Join("(", func(p types.Type) string {
		name := d.typeName(brand.Arg(p.Param))
		isBound = isBound || name != types.AnyPointer.Name
		return name
	}, ")")
	if !isBound {
		return ""
	}
	return text
}
