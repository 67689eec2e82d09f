package model

import (
	"slices"

	"github.com/vatwork/vatwork/internal/types"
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
	around := n
	for around.IsGroup {
		around = around.Parent
	}
	taken := Names{"CapnpSize": true, "ReadCapnp": true, "WriteCapnp": true}
	all := withValues(r.Declared(n.Own()))
	for i := range all {
		f := &all[i]
		f.Name = taken.Claim(Exported(f.Name))
		if f.Type.Kind == types.Struct {
			f.IsOptional = isInside(*f) && r.reaches(f.Type, around, isInside)
			f.IsEndless = f.Member == 0 && r.reaches(f.Type, around, func(f Field) bool { return isInside(f) || f.Member == 0 })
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

// reaches reports whether t is the struct n, or leads to n through fields that by accepts.
func (r *Request) reaches(t types.Type, n *Node, by func(Field) bool) bool {
	seen := map[uint64]bool{}
	var visit func(types.Type) bool
	visit = func(t types.Type) bool {
		if t.Kind != types.Struct && t.Kind != types.Group || seen[t.ID] {
			return false
		}
		seen[t.ID] = true
		return t.ID == n.Id() || slices.ContainsFunc(t.Brand, func(arg types.Arg) bool { return visit(arg.Type) }) ||
			slices.ContainsFunc(r.Declared(r.nodes[t.ID].Own()), func(f Field) bool { return by(f) && visit(f.Type) })
	}
	return visit(t)
}
