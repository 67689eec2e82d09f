package vat

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/calls"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/ref"
)

// ToClient returns a client for the same object as x, for the code of capnpc-go:
//
//	old := oldgreeting.Greeter(vat.ToClient(v, greeter))
//
// The caller must release it. x can be of either kind. If v is nil, the client belongs to the vat that x came from.
func ToClient[C ref.Kind](v *Vat, x C) capnp.Client { return calls.ToClient(v.engine(), x) }

// FromClient returns a reference to the same object as c, a client of capnpc-go's code:
//
//	greeter := vat.FromClient[greeting.Greeter](v, capnp.Client(old))
//
// It takes ownership of c.
func FromClient[C ref.Kind](v *Vat, c capnp.Client) C { return calls.ClientAs[C](v.local.Engine, c) }

// ReadStruct sets x to a copy of from. from is a struct of capnpc-go's code, and x points to a zero struct of vatgen's code for the
// same schema. v may be nil if the struct has no references.
func ReadStruct[S ~capnp.StructKind](v *Vat, from S, x ref.Struct) error {
	//lint:ignore SA1019 It is deprecated for programs, in favor of this function.
	return ref.ReadStruct(v.engine(), capnp.Struct(from), x)
}

// WriteStruct copies x to a struct of capnpc-go's code. It is the reverse of ReadStruct.
func WriteStruct[S ~capnp.StructKind](v *Vat, x ref.Struct, to S) error {
	//lint:ignore SA1019 It is deprecated for programs, in favor of this function.
	return ref.WriteStruct(v.engine(), x, capnp.Struct(to))
}

func (v *Vat) engine() *engine.Engine {
	if v == nil {
		return nil
	}
	return v.local.Engine
}
