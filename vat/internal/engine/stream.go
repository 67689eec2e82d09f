package engine

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A Stream stands for the streaming calls on a capability. It must not be copied.
type Stream struct {
	isKnown atomic.Bool
	caller  atomic.Pointer[rpc.CallContext] // of streaming calls without a deadline and metadata; nil if the host does not need to know s
}

// Renew gives the calls a new id, so that the host does not refuse them because of earlier ones.
func (s *Stream) Renew() {
	s.caller.Store(&rpc.CallContext{Stream: max(rand.Uint32(), 1), IsStreaming: true})
}

// Mark adds s to c, the context of a streaming call, or of another call that follows streaming calls. c may be nil.
func (s *Stream) Mark(c *rpc.CallContext, isStreaming bool) *rpc.CallContext {
	own := s.caller.Load()
	if own == nil || c == nil && isStreaming {
		return cmp.Or(c, own)
	}
	marked := rpc.CallContext{Stream: own.Stream, IsStreaming: isStreaming}
	if c != nil {
		marked.Deadline, marked.Metadata = c.Deadline, c.Metadata
	}
	return &marked
}

// membershipKey is the context key of a membership.
type membershipKey struct{}

// A membership says that a call of a method belongs to a stream.
type membership struct {
	*Stream
	method      rpc.Method
	isStreaming bool
}

// WithStream returns a context for a call of m that belongs to s, or follows its calls. Package ref uses it for a call that it sends through
// a client of go-capnp.
func WithStream(ctx context.Context, m rpc.Method, s *Stream, isStreaming bool) context.Context {
	return context.WithValue(ctx, membershipKey{}, membership{s, m, isStreaming})
}

// StreamOf returns what WithStream has put into ctx for a call of m. s may be nil.
func StreamOf(ctx context.Context, m rpc.Method) (s *Stream, isStreaming bool) {
	if x, ok := ctx.Value(membershipKey{}).(membership); ok && x.method == m {
		return x.Stream, x.isStreaming
	}
	return nil, false
}

// CallContextOf is like the function CallContextOf, for a call of m that belongs to s, or follows its calls. The first streaming call tells the
// host that m is a streaming method: see BeginsStream.
func (s *Stream) CallContextOf(ctx context.Context, m rpc.Method, isStreaming bool) (*rpc.CallContext, error) {
	if isStreaming && !s.isKnown.Swap(true) {
		if c, err := CallContextOf(WithMetadata(ctx, streamKey, streamValue(m))); err == nil {
			return s.Mark(c, true), nil
		}
	}
	c, err := CallContextOf(ctx) // The call may have no room for more metadata.
	if err != nil {
		return nil, err
	}
	return s.Mark(c, isStreaming), nil
}

// BeginsStream reports whether the method with the context ctx serves the first call of a Stream. It compares the method,
// because a tail call passes the metadata on to other methods.
func BeginsStream(ctx context.Context) bool {
	_, c := Serving(ctx)
	if c == nil || c.Caller == nil {
		return false
	}
	for i := 0; i+1 < len(c.Caller.Metadata); i += 2 {
		if c.Caller.Metadata[i] == streamKey {
			return c.Caller.Metadata[i+1] == streamValue(c.Method)
		}
	}
	return false
}

const streamKey = "vatwork-stream"

func streamValue(m rpc.Method) string { return fmt.Sprintf("%#x.%d", m.Interface, m.Ordinal) }

// failedStreams implements session.Streams. A caller can make more calls before it learns that one has failed. They are refused, because they
// may rely on what the failed call has sent: a file must not be closed and kept if a part is missing.
type failedStreams struct {
	mu     sync.Mutex
	errs   map[uint32]error // of the first call that has failed, by rpc.CallContext.Stream
	oldest []uint32         // the keys of errs, the oldest one first
}

const (
	maxFailedStreams = 4096    // failed streams that a vat remembers, to refuse later calls; beyond: the oldest one is forgotten
	maxFailure       = 1 << 10 // bytes in a failed stream's remembered error; beyond: it is truncated
)

func (f *failedStreams) Fail(c *rpc.CallContext, err error) {
	if c == nil || !c.IsStreaming || c.Stream == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.errs[c.Stream] != nil {
		return
	}
	if len(f.oldest) == maxFailedStreams {
		delete(f.errs, f.oldest[0])
		f.oldest = f.oldest[1:]
	}
	e := ExceptionOf(err)
	reason := strings.ToValidUTF8(e.Reason[:min(len(e.Reason), maxFailure)], "")
	f.errs[c.Stream] = &rpc.Exception{Type: e.Type, Reason: reason, Details: e.Details}
	f.oldest = append(f.oldest, c.Stream)
}

func (f *failedStreams) Failure(c *rpc.CallContext) error {
	if c == nil || c.Stream == 0 {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.errs[c.Stream]
}

// oneWayStream marks one-way messages.
var oneWayStream = func() *Stream {
	s := new(Stream)
	s.isKnown.Store(true)
	s.caller.Store(oneWayCaller)
	return s
}()
