package gocapnp

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A target is where a call of local code goes: a *hook or a field.
type target interface {
	ref() *engine.Ref               // The caller must release that of a field.
	destination() graph.Destination // in a turn; the caller must release it
	stream() *engine.Stream         // of the streaming calls on the target
	window() *engine.Window         // limits them
}

// A field is a capability in the results of a call, before they arrive.
type field struct {
	call *call
	path rpc.Path
}

func (f field) ref() *engine.Ref               { return f.call.RefAt(f.path) }
func (f field) destination() graph.Destination { return f.call.At(f.path) }
func (f field) window() *engine.Window         { return f.call.to.window() }

func (f field) stream() *engine.Stream {
	s, _ := f.call.streams.LoadOrStore(f.path, new(engine.Stream))
	return s.(*engine.Stream)
}

func (h *hook) ref() *engine.Ref               { return h.to }
func (h *hook) destination() graph.Destination { return h.to.DestinationFor(h.adapter.Engine) }
func (h *hook) window() *engine.Window         { return h.to.Window() }

func (h *hook) stream() *engine.Stream {
	h.streaming.CompareAndSwap(nil, new(engine.Stream))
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
