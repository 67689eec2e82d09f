package breaks

import (
	"slices"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// additions reports the new fields of a struct that an older program can't keep in its ref.Newer.
func (c *comparison) additions(p pair) {
	older := slotsOf(p.was, p.older.Own())
	var known []member
	for _, s := range older {
		known = append(known, s.unions...)
	}
	isNewMember := func(m member) bool {
		return !slices.Contains(known, m) && slices.ContainsFunc(known, func(x member) bool { return x.union == m.union })
	}
	for _, s := range slotsOf(p.is, p.newer.Own()) {
		subject := p.newer.Title + "." + s.Schema
		switch {
		case slices.ContainsFunc(older, func(x slot) bool { return x.Number == s.Number }):
		case slices.ContainsFunc(s.unions, isNewMember):
			c.unkept(p, subject, "is new in a union: an older program fails to pass on a struct that has it")
		case hasReferences(p.is, s.Type, map[uint64]bool{}):
			c.unkept(p, subject, "is new, and can hold a reference: an older program fails to pass on a struct that has one there")
		}
	}
}

// hasReferences reports whether a value of type t can contain a reference. seen has the structs that were searched.
func hasReferences(r *model.Request, t types.Type, seen map[uint64]bool) bool {
	t = innermost(t)
	if t.Kind != types.Struct {
		return t.IsCapability()
	}
	if slices.ContainsFunc(t.Brand, func(arg types.Arg) bool { return hasReferences(r, arg.Type, seen) }) {
		return true
	}
	if seen[t.ID] {
		return false
	}
	seen[t.ID] = true
	return slices.ContainsFunc(slotsOf(r, r.Node(t.ID).Own()), func(s slot) bool { return hasReferences(r, s.Type, seen) })
}
