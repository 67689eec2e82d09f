package compiler

import (
	"maps"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"

	"github.com/vatwork/vatwork/internal/base/schema/syntax"
)

// resolveType returns the type that x stands for in a scope.
func (c *compilation) resolveType(scope *node, x *syntax.Expr) ref {
	r := c.resolve(scope, x)
	switch {
	case r.node == nil:
	case r.kind() == syntax.FileDecl:
		c.errorf(scope, x.Span, "%s is a file, not a type: name a type in it, as in %[1]s.Name", scope.file.Source(x.Span))
	case !isType(r.kind()):
		c.wrongKind(scope, x, r, "a type")
	case !r.is("List"):
		return r
	case r.brand == nil:
		c.errorf(scope, x.Span, "a list needs the type of its elements, as in List(Text)")
	case isUnknownInList(r.element()):
		c.errorf(scope, x.Span, "a list can't have elements of the type %s, whose encoding is unknown: use a struct with a field of that type",
			r.element().name())
	default:
		return r
	}
	return ref{}
}

// isUnknownInList reports whether the C++ compiler refuses a list of r. It lets generic parameters from the third on pass, so schemas have them.
func isUnknownInList(r ref) bool {
	return r.is("AnyPointer") || r.is("AnyStruct") || r.kind() == genericParam && r.node.index < 2
}

func (c *compilation) wrongKind(scope *node, x *syntax.Expr, r ref, want string) {
	c.errorf(scope, x.Span, "expected %s, found the %s %s", want, r.kind(), scope.file.Source(x.Span))
}

// resolve returns what a name stands for in a scope.
func (c *compilation) resolve(scope *node, x *syntax.Expr) (r ref) {
	switch x.Kind {
	case syntax.NameExpr:
		r = c.lookUp(scope, x)
	case syntax.AbsoluteExpr:
		r = c.memberOf(scope, ref{node: scope.file.root}, x)
	case syntax.MemberExpr:
		if of := c.resolve(scope, x.Of); of.node != nil {
			r = c.memberOf(scope, of, x)
		}
	case syntax.ImportExpr:
		if f := c.importFile(scope, x.Span, x.Text); f != nil {
			r = ref{node: f.root}
		}
	case syntax.ApplyExpr:
		r = c.apply(scope, x)
	default:
		c.errorf(scope, x.Span, "expected a name, found a value")
	}
	if r.node == nil || r.kind() == syntax.BadDecl {
		return ref{}
	}
	c.limit(scope, x.Span, r.size(), maxTypeSize, tooLarge)
	c.spend(scope, x.Span, r.size())
	if x.Kind != syntax.ApplyExpr && r.kind() != genericParam {
		scope.file.uses = append(scope.file.uses, use{x.Span, r.node.id})
	}
	return r
}

// lookUp finds a name in the nearest scope that has it. An alias doesn't see itself, so `using Id = Id;` takes a name from further out.
func (c *compilation) lookUp(scope *node, x *syntax.Expr) ref {
	isCircular := false
	for n, depth := scope, 1; n != nil; n, depth = n.parent, depth+1 {
		if c.expand(n); depth%scopesPerStep == 0 {
			c.spend(scope, x.Span, 1)
		}
		switch found := n.names[x.Text]; {
		case found == nil:
		case found.Kind != syntax.UsingDecl:
			return ref{found, n.self}
		case found.state != underWay:
			return c.target(found)
		default:
			isCircular = true
		}
		if param := n.generics[x.Text]; param != nil {
			return ref{node: param}
		}
	}
	switch found := builtins[x.Text]; {
	case found != nil:
		return ref{node: found}
	case isCircular:
		c.errorf(scope, x.Span, circular, x.Text)
	default:
		c.errorf(scope, x.Span, "%s is not declared: %s", x.Text, c.advice(scope, x.Text))
	}
	return ref{}
}

const (
	circular = "%s is defined by itself: break the circle"
	tooLarge = "with its aliases written out, this type has more than %d names: wrap a part of it in a struct"
)

// memberOf returns the member of a node that x ends with.
func (c *compilation) memberOf(scope *node, of ref, x *syntax.Expr) ref {
	c.expand(of.node)
	found := of.node.names[x.Text]
	switch at := (syntax.Span{Start: x.End - len(x.Text), End: x.End}); {
	case found == nil && of.kind() == syntax.EnumDecl:
		c.errorf(scope, x.Span, "an enumerant is written without its enum: write %s", x.Text)
	case found == nil && of.node.names[""] != nil: // A syntax error may hide it.
	case found == nil:
		owner := of.name()
		if of.kind() == syntax.FileDecl {
			owner = of.node.file.Name
		}
		c.errorf(scope, at, "%s declares no %s%s", owner, x.Text, didYouMean(x.Text, of.node.names))
	case found.Kind != syntax.UsingDecl:
		return ref{found, of.brand}
	case found.state == underWay:
		c.errorf(scope, at, circular, x.Text)
	default:
		target := c.target(found)
		c.spend(scope, at, target.size())
		return target.in(of.brand)
	}
	return ref{}
}

// target returns what an alias stands for.
func (c *compilation) target(alias *node) ref {
	if alias.state == untouched {
		c.workOut(alias, func() { alias.typ = c.resolve(alias.parent, alias.Type) })
	}
	return alias.typ
}

// workOut runs f, which finds what an alias or a constant stands for.
func (c *compilation) workOut(n *node, f func()) {
	c.chain++
	c.limit(n, n.Name.Span, c.chain, maxChain, "more than %d aliases and constants lead to this one, each by the next: shorten the chain")
	n.state = underWay
	f()
	n.state = done
	c.chain--
}

// apply returns a generic node with arguments.
func (c *compilation) apply(scope *node, x *syntax.Expr) ref {
	r, isComplete := c.resolve(scope, x.Of), true
	var args []ref
	for _, item := range x.Items {
		arg := c.resolveType(scope, item)
		args, isComplete = append(args, arg), isComplete && arg.node != nil
		switch {
		case item.Label != nil:
			c.errorf(scope, item.Label.Span, "generic arguments have no names, their order counts: remove `%s =`", item.Label.Text)
		case r.node == nil || arg.node == nil || r.is("List"):
		case !arg.isPointer() || arg.kind() == builtin && arg.node.index > 0:
			c.errorf(scope, item.Span, "a generic argument has to be Text, Data, AnyPointer, a list, a struct or an interface: wrap %s in a struct", arg.name())
		}
	}
	switch {
	case r.node == nil || !isComplete:
	case r.brand != nil && r.brand.scope == r.node:
		c.errorf(scope, x.Span, "%s has its arguments already: remove these", scope.file.Source(x.Of.Span))
	case len(args) != len(r.node.Generics):
		c.errorf(scope, x.Span, "%s takes %d generic arguments, not %d", scope.file.Source(x.Of.Span), len(r.node.Generics), len(args))
	case len(args) == 0:
		return r
	default:
		return ref{r.node, newBrand(r.node, args, r.brand)}
	}
	return ref{}
}

// foreignTypes has what to write for the types of other languages, by their names in lower case.
var foreignTypes = map[string]string{
	"string": "Text", "str": "Text", "bytes": "Data", "byte": "UInt8", "boolean": "Bool", "int": "Int32 or Int64", "integer": "Int32 or Int64",
	"uint": "UInt32 or UInt64", "long": "Int64", "float": "Float32 or Float64", "double": "Float64", "any": "AnyPointer", "object": "AnyPointer",
	"array": "List(Type)", "map": "a list of structs with a key and a value",
}

// advice tells what to do about a name that is not declared.
func (c *compilation) advice(scope *node, name string) string {
	if other := foreignTypes[strings.ToLower(name)]; other != "" {
		return "write " + other
	}
	for _, alias := range scope.file.root.aliases {
		if n := alias.typ.node; n != nil && n.Kind == syntax.FileDecl {
			if c.expand(n); n.names[name] != nil {
				return "did you mean " + alias.Name.Text + "." + name + "?"
			}
		}
	}
	visible := []map[string]*node{builtins}
	for n := scope; n != nil; n = n.parent {
		visible = append(visible, n.names, n.generics)
	}
	if similar := didYouMean(name, visible...); similar != "" {
		return strings.TrimPrefix(similar, ": ")
	}
	return "declare it, or import it as in `using import \"file.capnp\"." + name + ";`"
}

// didYouMean returns the end of a message that suggests a name of some scopes, or "" if none is similar.
func didYouMean[T any](name string, scopes ...map[string]T) (suggestion string) {
	var names []string
	for _, scope := range scopes {
		if len(name) <= 40 && len(names)+len(scope) <= 500 { // More would take too long.
			names = slices.AppendSeq(names, maps.Keys(scope))
		}
	}
	slices.Sort(names)
	best := len(name)/3 + 1
	for _, other := range names {
		if other == "" || len(other) > len(name)+best {
			continue
		}
		if distance := levenshtein.ComputeDistance(strings.ToLower(name), strings.ToLower(other)); distance < best {
			best, suggestion = distance, ": did you mean "+other+"?"
		}
	}
	return suggestion
}
