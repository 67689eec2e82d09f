package compiler

import (
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/base/schema/syntax"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// A ref is what an expression such as Map(Text, Person).Entry stands for: a node, and the arguments for it and for the nodes around it.
type ref struct {
	node  *node
	brand *brand
}

// A brand has the arguments of generic nodes, from the inside out. A generic node that it lacks has AnyPointer for all its parameters.
type brand struct {
	scope *node
	args  []ref // nil if the parameters stand for themselves
	outer *brand
	size  int // the number of names in it
}

func newBrand(scope *node, args []ref, outer *brand) *brand {
	b := &brand{scope, args, outer, ref{brand: outer}.size()}
	for _, arg := range args {
		b.size += arg.size()
	}
	return b
}

func (b *brand) find(scope *node) *brand {
	for b != nil && b.scope != scope {
		b = b.outer
	}
	return b
}

// builtins are the types that need no declaration. Their ids appear only among the uses of names, and are those of the C++ compiler.
var builtins = func() map[string]*node {
	all := map[string]*node{}
	add := func(name string, id int, which schema.Type_Which, index int) {
		all[name] = &node{Decl: &syntax.Decl{Kind: builtin, Name: syntax.Name{Text: name}}, id: uint64(id), which: which, index: index}
	}
	for i, t := range types.Basic[:schema.Type_Which_enum] {
		add(t.Name, 1014+i, schema.Type_Which(i), 0)
	}
	for i, t := range types.Pointers {
		add(t.Name, 1030+i, schema.Type_Which_anyPointer, i)
	}
	all["List"].Generics = []syntax.Name{{Text: "Element"}}
	return all
}()

func builtinType(name string) ref { return ref{node: builtins[name]} }

func (r ref) kind() syntax.Kind { return r.node.Kind }

func (r ref) is(builtinName string) bool {
	return r.kind() == builtin && r.node.Name.Text == builtinName
}

// which returns the kind of a type. It is void after an error.
func (r ref) which() schema.Type_Which {
	if r.node == nil {
		return schema.Type_Which_void
	}
	switch r.kind() {
	case builtin:
		return r.node.which
	case syntax.EnumDecl:
		return schema.Type_Which_enum
	case syntax.InterfaceDecl:
		return schema.Type_Which_interface
	case genericParam:
		return schema.Type_Which_anyPointer
	}
	return schema.Type_Which_structType
}

// basic returns the kind and the size of a type.
func (r ref) basic() *types.Type { return &types.Basic[r.which()] }

// bits returns the size of a number, a boolean or an enum, and otherwise 0.
func (r ref) bits() int { return int(r.basic().Bits) }

func (r ref) isPointer() bool { return r.basic().IsPointer() }

func (r ref) element() ref { return r.brand.args[0] }

func (r ref) size() int {
	if r.brand == nil {
		return 1
	}
	return 1 + r.brand.size
}

// in returns what r stands for where its generic parameters have the arguments of a brand.
func (r ref) in(context *brand) ref {
	if r.node == nil || r.kind() != genericParam {
		return ref{r.node, r.brand.in(context)}
	}
	switch b := context.find(r.node.parent); {
	case b == nil:
		return builtinType("AnyPointer")
	case b.args != nil:
		return b.args[r.node.index]
	}
	return r
}

func (b *brand) in(context *brand) *brand {
	if b == nil {
		return nil
	}
	outer := b.outer.in(context)
	if b.args == nil {
		if given := context.find(b.scope); given != nil {
			return newBrand(b.scope, given.args, outer)
		}
		return outer
	}
	args := make([]ref, len(b.args))
	for i, arg := range b.args {
		args[i] = arg.in(context)
	}
	return newBrand(b.scope, args, outer)
}

func (r ref) equal(other ref) bool {
	a, b := r.brand, other.brand
	for a != b && a != nil && b != nil && a.scope == b.scope && slices.EqualFunc(a.args, b.args, ref.equal) {
		a, b = a.outer, b.outer
	}
	return r.node == other.node && a == b
}

// name returns a type as errors show it.
func (r ref) name() string {
	if r.brand == nil || r.brand.scope != r.node {
		return r.node.Name.Text[:min(len(r.node.Name.Text), 100)]
	}
	var args []string
	for _, arg := range r.brand.args {
		args = append(args, arg.name())
	}
	return ref{node: r.node}.name() + "(" + strings.Join(args, ", ") + ")"
}
