package ref

import (
	"cmp"
	"context"
	"iter"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// SendAll sends values with send, a streaming method of x, and waits until all of them have arrived. If one fails, it
// sends no more.
func SendAll[T any](ctx context.Context, x Ref, values iter.Seq[T], send func(context.Context, T) error) error {
	for v := range values {
		if err := send(ctx, v); err != nil {
			return cmp.Or(x.WaitStreaming(ctx), err)
		}
	}
	return x.WaitStreaming(ctx)
}

// A Stream groups streaming calls that are sent with [Call.Then], by code that has its own flow control. After one of
// them has failed, the host refuses the later calls of the stream.
type Stream struct{ inner callctx.Stream }

// NewStream returns an empty stream.
func NewStream() *Stream {
	s := new(Stream)
	s.inner.Renew()
	return s
}

// Context returns a context for a call of m. A streaming call belongs to s, and any other call follows the calls of s.
func (s *Stream) Context(ctx context.Context, m *capnp.Method, isStreaming bool) context.Context {
	return callctx.WithStream(ctx, rpc.Method{Interface: m.InterfaceID, Ordinal: m.MethodID}, &s.inner, isStreaming)
}

// Stream returns the id of m's stream. For an ordinary call, it returns the preceding stream if the caller doesn't know
// its outcome yet, and otherwise 0.
func (m *Incoming) Stream() uint32 {
	if _, call := m.Serving(); call != nil && call.Caller != nil {
		return call.Caller.Stream
	}
	return 0
}
