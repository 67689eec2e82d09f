package gocapnp

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/capnpbugs"
	"github.com/vatwork/vatwork/vat/internal/calls"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A call is a call of local code, together with the answer that the code gets.
type call struct {
	*calls.Call
	v       *Adapter
	to      target
	toRef   *calls.Ref
	promise capnpbugs.Promise
	clients []capnp.Client // for the capabilities in the results

	isReleased atomic.Bool // by the caller

	streamed int                      // the size of a streaming call, which counts in the window of its client; otherwise -1
	streams  atomic.Pointer[sync.Map] // by the paths of the capabilities in the results; nil if there are none
}

// callKey is the key of the call in the metadata of its answer.
type callKey struct{}

// sendNow makes a call of local code, without interceptors.
func (v *Adapter) sendNow(ctx context.Context, s capnp.Send, to target) (*capnp.Answer, capnp.ReleaseFunc) {
	if ctx == nil {
		return capnp.ErrorAnswer(s.Method, calls.ErrNilContext), func() {}
	}
	m := methodOf(s.Method)
	stream, isStreaming := to.streamOf(ctx, m)
	if stream != nil {
		ctx = engine.WithStream(ctx, m, stream, isStreaming)
	}
	c := v.begin(ctx, s.Method, s.ArgsSize, to, false)
	var err error
	if s.PlaceArgs != nil {
		params, _ := c.Params()
		err = s.PlaceArgs(params)
	}
	if err == nil && isStreaming {
		if err = to.root().to.Window().Await(ctx, v.Core.Limits()); err == nil {
			c.streamed = c.Size()
			to.root().to.Window().Begin(c.streamed, v.Core.Limits())
		}
	}
	return c.start(s.Method, err), c.release
}

// begin begins a call. If isPosted is true, go-capnp may hold locks.
func (v *Adapter) begin(ctx context.Context, m capnp.Method, size capnp.ObjectSize, to target, isPosted bool) *call {
	c := &call{v: v, to: to, streamed: -1}
	if to.client != nil {
		c.toRef = to.client.to
	} else {
		c.toRef = to.call.RefAt(to.path)
	}
	c.Call = calls.BeginRaw(ctx, c.toRef, &m, size, &calls.Raw{Target: to.destination, Caps: v.Targets, Take: c.take, IsPosted: isPosted})
	return c
}

// take makes clients for the capabilities in the results, in a turn.
func (c *call) take(caps []graph.Destination) {
	for _, d := range caps {
		c.clients = append(c.clients, c.v.Client(d.Hold()))
	}
}

// start sends the call, unless err is not nil, and returns its answer.
func (c *call) start(m capnp.Method, err error) *capnp.Answer {
	if err != nil {
		c.Refuse(err)
	}
	c.promise.Init(m, c)
	answer := c.promise.Answer()
	answer.Metadata().Put(callKey{}, c)
	c.Then(c.deliver)
	if c.to.call != nil { // Otherwise the reference would keep the other call going.
		c.toRef.Release()
	}
	return answer
}

func methodOf(m capnp.Method) rpc.Method {
	return rpc.Method{Interface: m.InterfaceID, Ordinal: m.MethodID}
}

func (c *call) PipelineSend(ctx context.Context, transform []capnp.PipelineOp, s capnp.Send) (*capnp.Answer, capnp.ReleaseFunc) {
	c.promise.AllowRetake(transform)
	return c.v.send(ctx, s, target{call: c, path: pathOf(transform)})
}

func (c *call) PipelineRecv(ctx context.Context, transform []capnp.PipelineOp, r capnp.Recv) capnp.PipelineCaller {
	return c.v.receive(ctx, r, target{call: c, path: pathOf(transform)})
}

// copyArgs copies the parameters of a call that go-capnp has queued. If the caller has released one of their capabilities by
// mistake, go-capnp panics.
func copyArgs(to, from capnp.Struct) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("a capability in the parameters was released before the call was sent: %v", p)
		}
	}()
	return to.CopyFrom(from)
}

// receive makes a call that go-capnp forwards. It only adds an event, because go-capnp holds locks. The results are copied.
func (v *Adapter) receive(ctx context.Context, r capnp.Recv, to target) capnp.PipelineCaller {
	c := v.begin(ctx, r.Method, r.Args.Size(), to, true)
	params, _ := c.Params()
	err := copyArgs(params, r.Args)
	r.ReleaseArgs()
	answer := c.start(r.Method, err)
	v.Runners.Go(func() {
		results, err := answer.Future().Ptr()
		if err != nil {
			err = engine.ErrorOf(err) // without the name of the method, which go-capnp puts there again
		}
		returnTo(r.Returner, results, err)
		c.release()
	})
	return answer
}
