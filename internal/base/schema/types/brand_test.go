package types

import (
	"errors"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/schemas"
	"capnproto.org/go/capnp/v3/std/capnp/persistent"
	"capnproto.org/go/capnp/v3/std/capnp/schema"
)

// TestBrand follows the type parameters of Persistent(SturdyRef, Owner) into the structs of its method, which inherit them.
func TestBrand(t *testing.T) {
	bind := func(args ...schema.Type_Which) (b Brand) {
		for i, which := range args {
			b = append(b, Arg{Parameter{persistent.Persistent_TypeID, i}, Basic[which]})
		}
		return b
	}
	registry := &schemas.Registry{}
	persistent.RegisterSchema(registry)
	nodes := Nodes{Fetch: registry.Find}
	for name, tt := range map[string]struct {
		brand          Brand
		params, result Kind
	}{
		"bound":                       {bind(schema.Type_Which_text, schema.Type_Which_data), Data, Text},
		"unbound":                     {nil, Param, Param},
		"bound to what is no pointer": {bind(schema.Type_Which_bool), Param, Param},
	} {
		t.Run(name, func(t *testing.T) {
			methods, err := nodes.Methods([]Branded{{persistent.Persistent_TypeID, tt.brand}})
			if err != nil || len(methods) != 1 {
				t.Fatalf("Methods() = %v, %v, want save", methods, err)
			}
			for of, want := range map[*Branded]Kind{&methods[0].Params: tt.params, &methods[0].Results: tt.result} {
				l, err := nodes.Layout(of.ID)
				if err != nil || len(l.Fields) != 1 {
					t.Fatalf("Layout() = %v, %v, want one field", l, err)
				}
				if got := l.Fields[0].Type.In(of.Brand); got.Kind != want {
					t.Errorf("%s has the kind %v, want %v", l.Fields[0].Name, got.Kind, want)
				}
			}
		})
	}
}

// TestHugeType reads a type with a million names in a few kilobytes: all its type arguments are the same large type.
func TestHugeType(t *testing.T) {
	_, seg := capnp.NewSingleSegmentMessage(nil)
	huge := Must(schema.NewRootType(seg))
	huge.SetStructType()
	scope := Must(Must(huge.StructType().NewBrand()).NewScopes(1)).At(0)
	inner := Must(schema.NewType(seg))
	for _, binding := range Each(scope.NewBind(1000)) {
		Fail(binding.SetType(inner))
	}
	inner.SetStructType()
	for _, binding := range Each(Must(Must(inner.StructType().NewBrand()).NewScopes(1)).At(0).NewBind(1000)) {
		binding.SetUnbound()
	}
	read := func() (err error) {
		defer Recover(&err)
		new(Nodes).Type(huge)
		return nil
	}
	if err := read(); !errors.Is(err, ErrDamaged) {
		t.Errorf("Type() fails with %v, want %v", err, ErrDamaged)
	}
}

// TestPeersParameters gives a struct more type parameters than a peer's schema may have. Binding them for each value would take hours.
func TestPeersParameters(t *testing.T) {
	_, seg := capnp.NewSingleSegmentMessage(nil)
	n := Must(schema.NewRootNode(seg))
	n.SetStructNode()
	Must(n.NewParameters(4000))
	for isTrusted, want := range map[bool]error{false: ErrDamaged, true: nil} {
		read := func() (err error) {
			defer Recover(&err)
			(&Nodes{IsTrusted: isTrusted}).Parameters(n)
			return nil
		}
		if err := read(); !errors.Is(err, want) {
			t.Errorf("Parameters() fails with %v if the schema is trusted (%v), want %v", err, isTrusted, want)
		}
	}
}
