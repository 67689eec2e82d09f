package model

import (
	"slices"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// A Field is a field of a struct or group, a parameter or a result.
type Field struct {
	types.Place
	Name   string // in Go
	Schema string // in the schema
	Doc    string
	Of     *Node // the struct, group or tuple that declares it

	// IsGeneric is true if the field is declared with a type parameter. Type may be its argument.
	IsGeneric bool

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
		isGeneric := f.Type.Kind == types.Param
		f.Type = r.inGo(n, f.Type).In(t.Brand)
		all = append(all, Field{Place: f.Place, Name: nameOf(f.Declared), Schema: f.Name, Doc: n.DocOf(f.Index), Of: n, IsGeneric: isGeneric})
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
		f.Name = taken.Claim(standalone(Exported(f.Name)))
		if f.Type.Kind == types.Struct {
			f.IsOptional = isInside(*f) && r.inside.leadsBack(f.Type, n)
			f.IsEndless = f.Member == 0 && r.inNull.leadsBack(f.Type, n)
		}
		f.Type = f.Type.In(t.Brand)
	}
	return all
}

func withValues(all []Field) []Field {
	return slices.DeleteFunc(all, func(f Field) bool { return f.Type.Kind == types.Void && !f.IsMember() })
}
