package breaks

import (
	"slices"
	"strings"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// A slot is a field as messages have it. Fields in groups are slots of the struct: their names begin with the groups, as in
// delivery.address.
type slot struct {
	model.Field
	unions []member // that contain the field, the outermost first
}

// A member says which member of a union a field belongs to.
type member struct {
	union  types.Tag
	number uint16
}

// slotsOf returns the slots of a struct type.
func slotsOf(r *model.Request, t types.Type) (all []slot) {
	for _, f := range r.Declared(t) {
		f.Name = model.Exported(f.Name)
		var unions []member
		if f.IsMember() {
			unions = []member{{f.Of.Tag, f.Member}}
		}
		if f.Type.Kind != types.Group {
			all = append(all, slot{f, unions})
			continue
		}
		for _, s := range slotsOf(r, f.Type) {
			s.Name, s.Schema, s.unions = f.Name+"."+s.Name, f.Schema+"."+s.Schema, slices.Concat(unions, s.unions)
			all = append(all, s)
		}
	}
	return all
}

// A list describes the slots of a struct: its fields, or the parameters or results of a method.
type list struct {
	name      func(slot) string
	isOrdered bool // the slots are numbered by their order
}

// slots compares the slots of a struct.
func (c *comparison) slots(p pair, l list, older, newer []slot) {
	byNumber := map[uint16]slot{}
	for _, s := range newer {
		byNumber[s.Number] = s
	}
	for _, was := range older {
		is, found := byNumber[was.Number]
		number, hasMoved := renumbered(was, is, older, newer)
		switch {
		case hasMoved && l.isOrdered:
			c.misreads(p, l.name(was), "is number %d in the list, was %d: old messages are misread. Add new ones at the end", number+1, was.Number+1)
		case hasMoved:
			c.misreads(p, l.name(was), "is @%d, was @%d: old messages are misread", number, was.Number)
		case !found:
			name := was.ownName()
			c.misreads(p, l.name(was), "is gone: what comes next gets its number, and old messages are misread. Keep it, as obsolete%s if you like",
				strings.ToUpper(name[:1])+name[1:])
		default:
			c.slot(p, l, was, is)
		}
	}
}

// renumbered returns the new number of a slot whose name has moved to another number, also into or out of a group. is has the slot's
// old number.
func renumbered(was, is slot, older, newer []slot) (number uint16, hasMoved bool) {
	if is.Schema == was.Schema || isRetired(was.ownName(), is.ownName()) {
		return 0, false
	}
	i := slices.IndexFunc(newer, func(s slot) bool { return s.Schema == was.Schema })
	if i < 0 && !strings.EqualFold(is.ownName(), was.ownName()) {
		i = slices.IndexFunc(newer, func(s slot) bool {
			hadName := slices.ContainsFunc(older, func(x slot) bool { return x.Number == s.Number && x.ownName() == s.ownName() })
			return strings.EqualFold(s.ownName(), was.ownName()) && !hadName
		})
	}
	if i < 0 {
		return 0, false
	}
	return newer[i].Number, true
}

// ownName returns the name of s without its groups.
func (s slot) ownName() string { return s.Schema[strings.LastIndexByte(s.Schema, '.')+1:] }

// slot compares a slot that both versions have.
func (c *comparison) slot(p pair, l list, was, is slot) {
	element := innermost(is.Type).Kind
	switch {
	case c.isUpgrade(p, was.Type, is.Type):
		c.misreads(p, l.name(is), "is %s, was %s: older programs that pass the list on drop all but the first field of its elements",
			is.Type, was.Type)
	case !c.same(was.Type, is.Type):
		c.misreads(p, l.name(is), "is %s, was %s: old messages are misread", is.Type, was.Type)
	case !sameDefault(was, is):
		c.misreads(p, l.name(is), "has another default: old messages are misread")
	case !isMember(was, is):
		c.misreads(p, l.name(is), "has another place in a union: old messages are misread. Only a new union can have one field that was there before")
	case was.Offset != is.Offset && was.Type.Kind != types.Void:
		c.misreads(p, l.name(is), "has another place in messages: old ones are misread")
	case element != innermost(was.Type).Kind && element != types.Param: // A type parameter stands for the type that it replaced.
		c.changes(p, l.name(is), "use it", "is %s, was %s", is.Type, was.Type)
	case l.isOrdered: // The names of parameters and results do not matter to Go.
	case was.Name != is.Name:
		c.changes(p, l.name(is), "use it", "was called %s", was.Schema)
	case len(was.unions) != len(is.unions):
		c.changes(p, l.name(is), "use it", "is in a union")
	}
}

// innermost returns the type of the elements of a list of lists, or t.
func innermost(t types.Type) types.Type {
	for t.Kind == types.List {
		t = *t.Elem
	}
	return t
}

// isMember reports whether a slot is in the same unions as before. It may also be the first member of a new union.
func isMember(was, is slot) bool {
	rest := was.unions
	for _, m := range is.unions {
		if len(rest) > 0 && rest[0] == m {
			rest = rest[1:]
		} else if m.number != 0 {
			return false
		}
	}
	return len(rest) == 0
}

func sameDefault(was, is slot) bool {
	if isEmpty(was) && isEmpty(is) {
		return true
	}
	return was.Default.Bits == is.Default.Bits && types.Equal(was.Default.Ptr, is.Default.Ptr)
}

// isEmpty reports whether a slot has the default value of its type.
func isEmpty(s slot) bool {
	return !s.HasDefault() || (s.Type.Kind == types.Data || s.Type.Kind == types.List) && s.Default.Ptr.List().Len() == 0
}

// pointers reports fields that have become pointers in Go, because their structs got a field that leads back.
func (c *comparison) pointers(p pair) {
	was := map[string]bool{}
	for _, f := range p.was.Fields(p.older.Own()) {
		was[f.Name] = !f.IsOptional
	}
	for _, f := range p.is.Fields(p.newer.Own()) {
		if f.IsOptional && was[f.Name] {
			c.changes(p, p.newer.Title+"."+f.Schema, "use it", "is a pointer in Go, because %s can have another %s in it", f.Type, p.newer.Title)
		}
	}
}

// enumerants compares the values of an enum.
func (c *comparison) enumerants(p pair) {
	is := p.newer.Enumerants
	for i, was := range p.older.Enumerants {
		subject := p.newer.Title + "." + was.Schema
		switch at := slices.IndexFunc(is, func(e model.Enumerant) bool { return e.Schema == was.Schema }); {
		case at >= 0 && at != i && (i >= len(is) || !isRetired(was.Schema, is[i].Schema)):
			c.misreads(p, subject, "is @%d, was @%d: old messages are misread", at, i)
		case i >= len(is):
			c.misreads(p, subject, "is gone: the next one gets its number, and old messages are misread")
		case is[i].Name != was.Name:
			c.changes(p, p.newer.Title+"."+is[i].Schema, "use it", "was called %s", was.Schema)
		}
	}
}
