package model

import (
	"slices"

	"github.com/vatwork/vatwork/internal/schema/types"
)

// A Field is a field of a struct or group, a parameter or a result.
type Field struct {
	types.Place
	Name   string // in Go
	Schema string // in the schema
	Doc    string
	Of     *Node // the struct, group or tuple that declares it

	// IsOptional is true if the field is a pointer in Go because its struct can contain the struct around it.
	IsOptional bool

	// IsEndless is true if reading a null struct would never end, because its union begins with another such struct.
	IsEndless bool
}

// Declared returns all fields of a struct or group in the order of their declaration, with the type arguments of t. Their names in Go may
// clash.
func (r *Request) Declared(t types.Type) (all []Field) {
	n := r.nodes[t.ID]
	for _, f := range n.Fields {
		f.Type = r.inGo(n, f.Type).In(t.Brand)
		all = append(all, Field{Place: f.Place, Name: nameOf(f.Declared), Schema: f.Name, Doc: n.DocOf(f.Index), Of: n})
	}
	return all
}

// Fields is like Declared, but returns the fields of the Go struct. Fields of type Void are left out unless they are in a union.
func (r *Request) Fields(t types.Type) []Field {
	n := r.nodes[t.ID]
	taken := Names{"CapnpSize": true, "ReadCapnp": true, "WriteCapnp": true}
	all := withValues(r.Declared(n.Own()))
	for i := range all {
		f := &all[i]
		f.Name = taken.Claim(Exported(f.Name))
		if f.Type.Kind == types.Struct {
			f.IsOptional = isInside(*f) && r.leadsBack(f.Type, n, isInside)
			f.IsEndless = f.Member == 0 && r.leadsBack(f.Type, n, isInNull)
		}
		f.Type = f.Type.In(t.Brand)
	}
	return all
}

func withValues(all []Field) []Field {
	return slices.DeleteFunc(all, func(f Field) bool { return f.Type.Kind == types.Void && !f.IsMember() })
}

// isInside reports whether a Go struct contains the value of the field, and not a pointer.
func isInside(f Field) bool { return !f.IsMember() && !f.HasDefault() }

// isInNull reports whether reading a null struct also reads the field.
func isInNull(f Field) bool { return isInside(f) || f.Member == 0 }

// aroundGroups returns n, or the struct that the group n is a part of.
func aroundGroups(n *Node) *Node {
	for n.IsGroup {
		n = n.Parent
	}
	return n
}

// leadsBack reports whether a field of n with the type t has to break a cycle of fields that by accepts. It does if seemsToReach says so,
// or if it is in a cycle in which seemsToReach finds no such field.
func (r *Request) leadsBack(t types.Type, n *Node, by func(Field) bool) bool {
	if r.seemsToReach(t, n, by) {
		return true
	}
	seen := map[uint64][]types.Brand{}
	var visit func(types.Type) bool
	visit = func(t types.Type) bool {
		if t.Kind != types.Struct && t.Kind != types.Group || slices.ContainsFunc(seen[t.ID], t.Brand.Equal) {
			return false
		}
		seen[t.ID] = append(seen[t.ID], t.Brand)
		of := r.nodes[t.ID]
		return of == aroundGroups(n) || slices.ContainsFunc(r.Declared(of.Own()), func(f Field) bool {
			return by(f) && !f.HasDefault() && !r.seemsToBreak(f, of) && visit(f.Type.In(t.Brand))
		})
	}
	return visit(t)
}

// seemsToBreak reports whether seemsToReach makes a field of n optional or endless.
func (r *Request) seemsToBreak(f Field, n *Node) bool {
	return f.Type.Kind == types.Struct &&
		(isInside(f) && r.seemsToReach(f.Type, n, isInside) || f.Member == 0 && r.seemsToReach(f.Type, n, isInNull))
}

// seemsToReach estimates whether t is the struct around n, or leads there through fields that by accepts. It takes each type argument for
// such a field, and looks only at the first use of a generic struct. Both are wrong at times, but must stay: they decide which fields are
// pointers in the programs of users.
func (r *Request) seemsToReach(t types.Type, n *Node, by func(Field) bool) bool {
	seen := map[uint64]bool{}
	var visit func(types.Type) bool
	visit = func(t types.Type) bool {
		if t.Kind != types.Struct && t.Kind != types.Group || seen[t.ID] {
			return false
		}
		seen[t.ID] = true
		return t.ID == aroundGroups(n).Id() || slices.ContainsFunc(t.Brand, func(arg types.Arg) bool { return visit(arg.Type) }) ||
			slices.ContainsFunc(r.Declared(r.nodes[t.ID].Own()), func(f Field) bool { return by(f) && visit(f.Type) })
	}
	return visit(t)
}
