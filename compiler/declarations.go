package compiler

import (
	"cmp"
	"slices"

	"github.com/vatwork/vatwork/internal/base/schema/syntax"
)

// shape works out the types and the members of a declaration, but no values. So values can depend on any shape.
func (c *compilation) shape(n *node) {
	if n.isShaped {
		return
	}
	n.isShaped = true
	c.expand(n)
	c.checkNames(n, n.Members, map[string]*syntax.Decl{})
	switch n.Kind {
	case syntax.ConstDecl, syntax.AnnotationDecl:
		n.typ = c.resolveType(n.parent, n.Type)
	case syntax.StructDecl, syntax.ParamsDecl:
		c.shapeStruct(n)
	case syntax.EnumDecl:
		c.numberMembers(n, syntax.EnumerantDecl)
	case syntax.InterfaceDecl:
		c.shapeInterface(n)
	}
}

// numberMembers lists the enumerants or the methods of n.
func (c *compilation) numberMembers(n *node, kind syntax.Kind) {
	for _, d := range n.Members {
		if d.Kind == kind {
			n.members = append(n.members, &member{Decl: d, codeOrder: len(n.members), first: int(d.Number.Int)})
		}
	}
	sortMembers(n.members)
	c.checkOrdinals(n, n.members)
}

func sortMembers(all []*member) {
	slices.SortFunc(all, func(a, b *member) int { return cmp.Or(a.first-b.first, a.Start-b.Start) })
}

// member returns the member with a name, or nil.
func (n *node) member(name string) *member {
	if n.byName == nil {
		n.byName, n.isBroken = map[string]*member{}, hasBadMember(n.Decl)
		for _, m := range n.members {
			n.byName[m.Name.Text] = m
		}
	}
	return n.byName[name]
}

// checkOrdinals checks that sorted members count from 0, without gaps.
func (c *compilation) checkOrdinals(n *node, sorted []*member) {
	next, isWhole := 0, !hasBadMember(n.Decl)
	for i, m := range sorted {
		ordinal := int(m.Number.Int)
		switch {
		case ordinal < next:
			c.errorf(n, m.Number.Span, "%s in line %d has the number @%d, too: the next free one is @%d", sorted[i-1].Name.Text,
				n.file.Line(sorted[i-1].Start), ordinal, sorted[len(sorted)-1].Number.Int+1)
		case ordinal > next && isWhole:
			c.errorf(n, m.Number.Span, "@%d is missing: numbers count from @0 without gaps. If that member is obsolete, keep it under another name", next)
		}
		next = ordinal + 1
	}
}

func (c *compilation) shapeInterface(n *node) {
	for _, x := range n.Extends {
		r := c.resolve(n, x)
		if r.node != nil && r.kind() != syntax.InterfaceDecl {
			c.wrongKind(n, x, r, "an interface to extend")
		}
		n.extends = append(n.extends, r)
	}
	c.numberMembers(n, syntax.MethodDecl)
	for _, m := range n.members {
		m.params, m.results = c.paramStruct(n, m, m.Params, false), c.paramStruct(n, m, m.Results, true)
	}
}

// paramStruct returns the struct for the parameters or the results of a method.
func (c *compilation) paramStruct(n *node, method *member, list *syntax.Decl, isResults bool) ref {
	if list.Kind == syntax.StreamDecl {
		f := c.importFile(n, list.Span, streamFile)
		if f == nil {
			return ref{}
		}
		const name = "StreamResult"
		if c.expand(f.root); f.root.names[name] == nil || f.root.names[name].Kind != syntax.StructDecl {
			c.errorf(n, list.Span, "%s declares no struct %s: remove that file, to get the standard one", f.Name, name)
		}
		return ref{node: f.root.names[name]}
	}
	suffix, side := "$Params", byte(0)
	if isResults {
		suffix, side = "$Results", 1
	}
	list.Name, list.Generics = syntax.Name{Span: method.Name.Span, Text: method.Name.Text + suffix}, method.Generics
	if list.Type == nil {
		child := c.newChild(n, list, derivedID(n.id, byte(method.first), byte(method.first>>8), side))
		n.unnamed = append(n.unnamed, child)
		return ref{child, n.self}
	}
	r := c.resolve(c.newChild(n, list, 0), list.Type) // The id 0 marks generic parameters as those of a method.
	if r.node != nil && r.kind() != syntax.StructDecl {
		c.errorf(n, list.Span, "a method takes and returns a list or a struct, not the %s %s: write `(value :%[2]s)`", r.kind(), n.file.Source(list.Span))
	}
	return r
}

const streamFile = "/capnp/stream.capnp"

// finish works out the rest of a declaration, and adds what it mentions to the request.
func (c *compilation) finish(n *node) {
	c.shape(n)
	c.needType(n.typ)
	for _, r := range n.extends {
		c.needType(r)
	}
	if n.Kind == syntax.ConstDecl {
		c.constant(n)
	}
	n.annotations = c.annotate(n, n.Decl)
	c.finishMembers(n, n)
	for _, child := range n.unnamed {
		if isGroup(child.Decl) {
			c.finishMembers(n, child)
		} else {
			c.need(child)
		}
	}
}

func (c *compilation) finishMembers(scope, n *node) {
	if n.Kind == syntax.ParamsDecl { // Only types can mention the generic parameters of a method.
		scope = n.parent
	}
	for _, m := range n.members {
		c.needType(m.typ)
		c.needType(m.params)
		c.needType(m.results)
		c.preset(m)
		m.annotations = c.annotate(scope, m.Decl)
	}
}

type annotation struct {
	ref
	typ   ref
	value value
}

// annotate returns the annotations of d, whose names are looked up in scope.
func (c *compilation) annotate(scope *node, d *syntax.Decl) (all []annotation) {
	for _, a := range d.Annotations {
		r := c.resolve(scope, a.Name)
		if r.node == nil {
			continue
		}
		if r.kind() != syntax.AnnotationDecl {
			c.wrongKind(scope, a.Name, r, "an annotation")
			continue
		}
		c.spend(scope, a.Name.Span, stepsPerAnnotation)
		c.shape(r.node)
		c.need(r.node)
		name, typ := scope.file.Source(a.Name.Span), c.bind(scope, a.Name.Span, r.node.typ, r.brand)
		if isFree := c.AnyTargets && r.node.file.path == ""; !isFree && !slices.Contains(r.node.Targets, d.Kind) {
			c.errorf(scope, a.Name.Span, "$%s is not for this %s: its targets are %s", name, d.Kind, r.node.Targets)
		}
		var v value
		if a.Value != nil {
			v = c.evaluate(scope, a.Value, typ)
		} else if typ.node != nil && !typ.is("Void") {
			c.errorf(scope, a.Name.Span, "$%s needs a value of the type %s, in parentheses after it", name, typ.name())
		}
		all = append(all, annotation{r, typ, v})
	}
	return all
}

// bind returns a type that was declared in a generic scope, as it is with the arguments of a brand.
func (c *compilation) bind(scope *node, at syntax.Span, typ ref, context *brand) ref {
	bound := typ.in(context)
	c.limit(scope, at, bound.size(), maxTypeSize, tooLarge)
	c.spend(scope, at, typ.size()+bound.size()-2)
	return bound
}
