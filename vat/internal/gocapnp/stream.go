package gocapnp

import (
	"context"
	"runtime"
	"strings"
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// streamOf returns the Stream that a call on t belongs to or, if belongs is false, follows. It may be nil. The goroutine that makes the
// call must call streamOf.
func (t target) streamOf(ctx context.Context, m rpc.Method) (s *engine.Stream, belongs bool) {
	if s, belongs = engine.StreamOf(ctx, m); s != nil { // Package calls makes the call.
		return s, belongs
	}
	switch {
	case !isStreaming(m):
		return nil, false
	case t.client != nil:
		t.client.stream.CompareAndSwap(nil, new(engine.Stream))
		return t.client.stream.Load(), true
	}
	t.call.streams.CompareAndSwap(nil, new(sync.Map))
	x, _ := t.call.streams.Load().LoadOrStore(t.path, new(engine.Stream))
	return x.(*engine.Stream), true
}

// A program may begin to stream to a capability in results that are not there yet. go-capnp replaces its client when they come, but the
// calls still belong to one Stream.

// passStreamsOn gives the clients in the results of c the streams that were begun on them. It is called before anybody else gets the
// results, which are null if c has failed.
func (c *call) passStreamsOn(results capnp.Ptr) {
	all := c.streams.Load()
	if all == nil {
		return
	}
	for path, s := range all.Range {
		path := path.(rpc.Path)
		fields := make([]capnp.PipelineOp, path.Len())
		for i := range fields {
			fields[i].Field = path.Field(i)
		}
		if p, err := capnp.Transform(results, fields); err == nil {
			goOn(p.Interface().Client(), s.(*engine.Stream))
		}
	}
}

// goOn makes s the Stream of a client, unless the client already has one.
func goOn(to capnp.Client, s *engine.Stream) {
	snapshot := to.Snapshot()
	defer snapshot.Release()
	if c := hookOf(snapshot); c != nil { // otherwise the calls have no vat
		c.stream.CompareAndSwap(nil, s)
	}
}

// streaming records for each method that local code has called whether its calls are streaming. That is a fact of the schema, so all vats share it.
// It saves time, and it has the answer when an interceptor has hidden the caller from isStreamCall.
var streaming = struct {
	sync.RWMutex
	methods map[rpc.Method]bool
}{methods: map[rpc.Method]bool{}}

// maxMethods is the maximum number of methods in streaming. Calls of other methods count as ordinary calls.
const maxMethods = 4096

// isStreaming reports whether calls of m are streaming. It must be called on the goroutine that makes the call.
func isStreaming(m rpc.Method) bool {
	streaming.RLock()
	is, isKnown := streaming.methods[m]
	isFull := len(streaming.methods) >= maxMethods
	streaming.RUnlock()
	if isKnown || isFull {
		return is
	}
	is = isStreamCall()
	streaming.Lock()
	defer streaming.Unlock()
	streaming.methods[m] = is
	return is
}

// isStreamCall reports whether capnp.Client.SendStreamCall makes the call of this goroutine. Only the stack tells: capnpc-go's code passes the
// same capnp.Send for both kinds of calls, and registers its schemas only if the program asks for that.
//
// Looking takes some microseconds, once for each method. A wrong answer stays until the program ends: if a streaming method counts as an
// ordinary one, for example because a program first calls it by SendCall, a fast caller exceeds the limits of the host, and its calls fail as
// overloaded. If an ordinary method counts as a streaming one, its calls wait while too many are under way.
func isStreamCall() bool {
	const ofCapnp, ofHooks = "capnproto.org/go/capnp/v3.", "github.com/vatwork/vatwork/vat/internal/gocapnp."
	var callers [16]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers[:])])
	for {
		f, more := frames.Next()
		if f.Function == ofCapnp+"Client.SendStreamCall" {
			return true
		}
		if !more || !strings.HasPrefix(f.Function, ofCapnp) && !strings.HasPrefix(f.Function, ofHooks) {
			return false
		}
	}
}
