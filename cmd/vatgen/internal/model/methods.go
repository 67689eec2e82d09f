package model

import (
	"unicode"

	"capnproto.org/go/capnp/v3/std/capnp/stream"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// A Method is a method of an interface.
type Method struct {
	Name     string // in Go
	Schema   string // in the schema
	Doc      string
	Ordinal  uint16
	Params   Values
	Results  Values
	IsStream bool // the method ends in "-> stream"
}

// Values are the parameters or the results of a method.
type Values struct {
	Fields  []Field
	Of      types.Type // the struct that has the fields
	IsNamed bool       // the schema names that struct, which is then the only element of Fields, and can grow
}

// Methods returns the methods that an interface declares itself, with the type arguments of t.
func (r *Request) Methods(t types.Type) (all []Method) {
	n, taken := r.nodes[t.ID], Names{"Ref": true}
	for i, m := range types.Each(n.Interface().Methods()) {
		x := Method{Name: taken.Claim(standalone(Exported(nameOf(m)))), Schema: types.Must(m.Name()), Doc: n.DocOf(i), Ordinal: uint16(i)}
		x.Params = r.values(t, r.schemas.Use(m.ParamStructType(), types.Must(m.ParamBrand())))
		if x.IsStream = m.ResultStructType() == stream.StreamResult_TypeID; !x.IsStream {
			x.Results = r.values(t, r.schemas.Use(m.ResultStructType(), types.Must(m.ResultBrand())))
		}
		all = append(all, x)
	}
	return all
}

// values returns the parameters or results in a struct, for a method of an interface.
func (r *Request) values(in types.Type, of types.Branded) Values {
	s := r.used(of.ID)
	if s.IsTuple {
		t := s.Own().In(in.Brand)
		fields := withValues(r.Declared(t))
		for i := range fields {
			fields[i].Name = Local(fields[i].Name)
		}
		return Values{Fields: fields, Of: t}
	}
	t := r.inGo(r.nodes[in.ID], types.Type{Kind: types.Struct, Branded: of}).In(in.Brand)
	name := withFirst(unicode.ToLower, s.ownName())
	return Values{[]Field{{Name: Local(name), Schema: name, Place: types.Place{Type: t, Member: types.NoMember}}}, t, true}
}

// Supers returns the interfaces that an interface extends, with the type arguments of t.
func (r *Request) Supers(t types.Type) (all []types.Type) {
	n := r.nodes[t.ID]
	for _, s := range types.Each(n.Interface().Superclasses()) {
		super := types.Type{Kind: types.Interface, Branded: r.schemas.Use(s.Id(), types.Must(s.Brand()))}
		all = append(all, r.inGo(n, super).In(t.Brand))
	}
	return all
}
