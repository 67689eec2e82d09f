package gocapnp

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/capability/capnpbugs"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// streamOf returns the Stream that a call belongs to or, if isStreaming is false, follows. It may be nil. Call streamOf before any
// interceptor runs.
func streamOf(ctx context.Context, m capnp.Method, to target) (s *callctx.Stream, isStreaming bool) {
	if s, isStreaming = callctx.StreamOf(ctx, methodOf(m)); s != nil { // Package engine makes the call.
		return s, isStreaming
	}
	if capnpbugs.IsStreaming(m) {
		return to.stream(), true
	}
	return nil, false
}

// enterWindow waits while too many streaming calls on the target of c are under way, and then counts c among them.
func (c *call) enterWindow(ctx context.Context) error {
	window, limits := c.to.window(), c.adapter.Core.Limits()
	if err := window.Await(ctx, limits); err != nil {
		return err
	}
	size := c.Size()
	window.Begin(size, limits)
	observer := callctx.OptionsOf(ctx).Streams
	if observer != nil {
		observer.Began()
	}
	c.leaveWindow = func(err error) {
		window.End(size, limits) // go-capnp keeps the error of the call.
		if observer != nil {
			observer.Ended(err)
		}
	}
	return nil
}

// passStreamsOn gives the clients in the results the streams that began on the fields of c, so that earlier and later calls belong to one
// Stream. It is called before anybody else gets the results, which are null if c has failed.
func (c *call) passStreamsOn(results capnp.Ptr) {
	for key, stream := range c.streams.Range {
		path := key.(rpc.Path)
		ops := make([]capnp.PipelineOp, path.Len())
		for i := range ops {
			ops[i].Field = path.Field(i)
		}
		if p, err := capnp.Transform(results, ops); err == nil {
			continueStream(p.Interface().Client(), stream.(*callctx.Stream))
		}
	}
}

// continueStream makes s the Stream of c, unless c already has one, or belongs to no vat.
func continueStream(c capnp.Client, s *callctx.Stream) {
	snapshot := c.Snapshot()
	defer snapshot.Release()
	if h := hookOf(snapshot); h != nil {
		h.streaming.CompareAndSwap(nil, s)
	}
}
