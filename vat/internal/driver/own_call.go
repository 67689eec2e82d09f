package driver

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// An ownCall is a call of the driver itself. ended gets its results or its failure, between turns.
type ownCall struct {
	session.LocalCall
	ended func(results capnp.Struct, err error) turns.Task
	e     *Driver
}

// Put sends a one-way message, in a turn. It takes ownership of params, which may be nil.
func (e *Driver) Put(to graph.Destination, m rpc.Method, params *wire.Content, ended func(capnp.Struct, error) turns.Task) {
	e.PutAs(callctx.OneWayCaller, to, m, params, ended)
}

// PutAs is like Put, for a message with the given context.
func (e *Driver) PutAs(caller *rpc.CallContext, to graph.Destination, m rpc.Method, params *wire.Content,
	ended func(capnp.Struct, error) turns.Task) {
	x := &ownCall{ended: ended, e: e}
	e.Core.Begin(&x.LocalCall, x)
	x.Method, x.Caller = m, caller
	if params != nil {
		x.Content, x.Size = params, params.Size()
	}
	to.Put(&x.Call)
}

func (x *ownCall) Returned() turns.Task {
	defer x.Results.Forget()
	if failure := x.Results.Failure(); failure != nil {
		return x.ended(capnp.Struct{}, failure)
	}
	var root capnp.Ptr
	var err error
	if content, ok := x.Results.Content().(*wire.Content); ok {
		root, err = content.Message().Root()
	}
	return x.ended(root.Struct(), err)
}

func (x *ownCall) Fail(err error) { x.e.After(x.ended(capnp.Struct{}, err)) }
