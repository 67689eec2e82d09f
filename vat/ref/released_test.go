package ref_test

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/ref"
)

// This file only compiles while programs can use the types of the last release as they did. apidiff can't check that, because it takes an
// alias for another type.

//lint:file-ignore SA1019 These names are deprecated, and have to stay.

var (
	_ interface {
		Await(context.Context, session.Limits) error
		Begin(int, session.Limits) uint32
		End(int, session.Limits)
	} = new(ref.Window)

	_ ref.Actor = interface {
		Host() *actors.Host
		Aside(uint64) func(context.Context, capnp.Recv)
	}(nil)
)
