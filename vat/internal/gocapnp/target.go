package gocapnp

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A target is where a call of local code goes: a *hook or a field.
type target interface {
	ref() *engine.Ref               // The caller must release that of a field.
	destination() graph.Destination // in a turn; the caller must release it
	stream() *callctx.Stream        // of the streaming calls on the target
	window() *flow.Window           // limits them
}

// A field is a capability in the results of a call, before they arrive.
type field struct {
	call *call
	path rpc.Path
}

func (f field) ref() *engine.Ref               { return f.call.RefAt(f.path) }
func (f field) destination() graph.Destination { return f.call.At(f.path) }
func (f field) window() *flow.Window           { return f.call.to.window() }

func (f field) stream() *callctx.Stream {
	s, _ := f.call.streams.LoadOrStore(f.path, new(callctx.Stream))
	return s.(*callctx.Stream)
}

func (h *hook) ref() *engine.Ref               { return h.to }
func (h *hook) destination() graph.Destination { return h.to.DestinationFor(h.adapter.Engine) }
func (h *hook) window() *flow.Window           { return h.to.Window() }

func (h *hook) stream() *callctx.Stream {
	h.streaming.CompareAndSwap(nil, new(callctx.Stream))
	return h.streaming.Load()
}

func pathOf(ops []capnp.PipelineOp) rpc.Path {
	fields := make([]uint16, len(ops))
	for i, op := range ops {
		fields[i] = op.Field
	}
	return rpc.PathOf(fields...)
}

func methodOf(m capnp.Method) rpc.Method {
	return rpc.Method{Interface: m.InterfaceID, Ordinal: m.MethodID}
}
