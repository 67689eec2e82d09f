package gocapnp

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/capability/capnpbugs"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A streaming describes how a call relates to a stream.
type streaming struct {
	stream     *callctx.Stream // that the call belongs to, or follows; may be nil
	isItem     bool            // The call belongs to it.
	isAdmitted bool            // Package engine makes the call, and has waited for room.
}

// streamingOf describes a call of m. It must be called before any interceptor runs.
func streamingOf(ctx context.Context, m capnp.Method, to target) streaming {
	if s, isItem := callctx.StreamOf(ctx, methodOf(m)); s != nil {
		return streaming{stream: s, isItem: isItem, isAdmitted: true}
	}
	if capnpbugs.IsStreaming(m) {
		return streaming{stream: to.stream(), isItem: true}
	}
	return streaming{}
}

// passStreamsOn gives the clients in the results the streams that began on the fields of c, so that earlier and later calls belong to one
// Stream. It is called before anybody else gets the results, which are null if c has failed.
func (c *call) passStreamsOn(results capnp.Ptr) {
	for key, stream := range c.streams.Range {
		if p, err := capnp.Transform(results, opsOf(key.(rpc.Path))); err == nil {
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
