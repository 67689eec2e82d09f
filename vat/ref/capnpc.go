package ref

import (
	"errors"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// This file copies structs between the code of vatgen and that of capnpc-go. Programs use the functions of package vat, which call
// these because only this package can make a Reader or a Writer.

// ReadStruct implements vat.ReadStruct.
//
// Deprecated: Use vat.ReadStruct.
func ReadStruct(e *engine.Engine, from capnp.Struct, x Struct) error {
	if err := wire.CheckForeign(from, wire.MaxDepth); err != nil {
		return err
	}
	refs, err := engine.RefsOf(e, from)
	if err != nil {
		return err
	}
	t := &engine.Table{Refs: refs}
	x.ReadCapnp(newReader(from, t))
	t.ReleaseOthers()
	return t.Err
}

var errSmallStruct = errors.New("the struct of capnpc-go's code has fewer fields: generate that code from the same schema")

// WriteStruct implements vat.WriteStruct.
//
// Deprecated: Use vat.WriteStruct.
func WriteStruct(e *engine.Engine, x Struct, to capnp.Struct) error {
	if !to.IsValid() || !fits(x.CapnpSize(), to.Size()) {
		return errSmallStruct
	}
	for at := capnp.DataOffset(0); capnp.Size(at) < to.Size().DataSize; at += wordLength {
		to.SetUint64(at, 0)
	}
	for i := range to.Size().PointerCount {
		if err := to.SetPtr(i, capnp.Ptr{}); err != nil {
			return err
		}
	}
	others := to.Message().CapTable().Len()
	t := &engine.OutTable{Table: engine.Table{Refs: make([]*engine.Ref, others)}}
	x.WriteCapnp(newWriter(to, t))
	if t.Err != nil {
		return t.Err
	}
	return engine.AddClients(to.Message(), e, t.Refs[others:])
}
