package compiler

import (
	"math"

	"github.com/vatwork/vatwork/compiler/internal/layout"
	"github.com/vatwork/vatwork/internal/base/schema/syntax"
)

// noTag is the discriminant of a field that is in no union.
const noTag = math.MaxUint16

// A structShape collects the fields of a struct and of its groups, to place them in the order of their ordinals.
type structShape struct {
	*compilation
	top      *node
	numbered []*member
}

// shapeStruct works out the fields of a struct, or of a list of parameters.
func (c *compilation) shapeStruct(n *node) {
	s := &structShape{compilation: c, top: n}
	n.layout = &layout.Struct{}
	s.collect(n, n.Decl, n.layout)
	sortMembers(s.numbered)
	if n.Kind == syntax.StructDecl {
		c.checkOrdinals(n, s.numbered)
	}
	for _, m := range s.numbered {
		s.place(m)
	}
	c.limit(n, n.Name.Span, len(s.numbered), math.MaxUint16, "this has more than %d fields: move some into a struct of their own")
	order(n)
	identify(n)
}

// collect adds the members of d to n. d is the declaration of n, or a union without a name in it.
func (s *structShape) collect(n *node, d *syntax.Decl, space layout.Space) {
	isUnion, count := d.Kind == syntax.UnionDecl, 0
	if isUnion {
		n.union = layout.NewUnion(space)
	}
	union := n.union
	for _, child := range d.Members {
		if child.Kind != syntax.FieldDecl && child.Kind != syntax.ParamDecl && !isGroup(child) {
			continue
		}
		if count++; child.Name.Text == "" {
			if isUnion {
				s.errorf(n, child.Name.Span, "a union in a union needs a name, as in `kind :union {`")
			}
			s.collect(n, child, space)
			continue
		}
		m := &member{Decl: child, codeOrder: len(n.members), scope: s.top, space: space, tag: noTag, first: len(n.members)}
		if n.members = append(n.members, m); isUnion {
			m.space, m.tag = union.NewMember(), 0
		}
		if child.Number != nil {
			m.first = int(child.Number.Int)
		}
		if child.Number != nil || child.Kind == syntax.ParamDecl {
			s.numbered = append(s.numbered, m)
		}
		if isGroup(child) {
			m.group = s.newChild(n, child, 0)
			m.group.layout, m.group.isShaped = n.layout, true
			s.top.unnamed = append(s.top.unnamed, m.group)
			s.collect(m.group, child, m.space)
		}
	}
	switch {
	case isUnion && count < 2 && !hasBadMember(d):
		s.errorf(n, d.Name.Span, "a union needs at least two members: add one such as `none @N :Void;`, or use a plain field")
	case d.Kind == syntax.GroupDecl && len(d.Members) == 0:
		s.errorf(n, d.Name.Span, "a group needs a member: add one, or use a field of the type Void")
	}
}

// place gives a field its type and its offset, or a union with an ordinal its tag.
func (s *structShape) place(m *member) {
	if m.group != nil {
		if !m.group.union.AddTag() {
			s.errorf(s.top, m.Number.Span, "at most one member of a union can have a lower number than the union: remove its number")
		}
		return
	}
	switch m.typ = s.resolveType(s.top, m.Type); {
	case m.typ.isPointer():
		m.offset = m.space.AddPointer()
	case m.typ.bits() > 0:
		m.offset = m.space.AddData(m.typ.bits())
	default:
		m.space.AddVoid()
	}
	l := s.top.layout
	s.spend(s.top, m.Name.Span, stepsPerField+l.Steps/slotsPerStep)
	if l.Steps %= slotsPerStep; l.IsDisputed {
		s.errorf(s.top, m.Name.Span, "compilers disagree on the place of this field, in a union in a union (issue 344 of Cap'n Proto): "+
			"move the inner union into a struct of its own, or give its largest field the lowest number")
		l.IsDisputed = false
	}
}

// identify gives the members of n their discriminants, and its groups their ids. Both follow from the order.
func identify(n *node) {
	tags := 0
	for i, m := range n.members {
		if m.tag != noTag {
			m.tag, tags = tags, tags+1
		}
		if m.group != nil {
			m.group.id = derivedID(n.id, byte(i), byte(i>>8))
			identify(m.group)
		}
	}
}

// order sorts the members of n and of its groups by the lowest ordinal in each, and returns the lowest of all.
func order(n *node) int {
	first := math.MaxUint16
	for _, m := range n.members {
		if m.group != nil && m.Number != nil {
			m.first = min(m.first, order(m.group))
		} else if m.group != nil {
			m.first = order(m.group)
		}
		first = min(first, m.first)
	}
	sortMembers(n.members)
	return first
}
