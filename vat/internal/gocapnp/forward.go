package gocapnp

import (
	"context"
	"math"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// forward makes a call that go-capnp passes on. It only adds an event, because go-capnp holds locks. Parameters and results are copied.
func (a *Adapter) forward(ctx context.Context, r capnp.Recv, to target) capnp.PipelineCaller {
	c := a.newCall(ctx, r.Method, r.Args.Size(), to, true)
	params, _ := c.Params()
	err := wire.CheckForeign(r.Args, a.DepthLimit())
	if err == nil {
		err = copyArgs(params, r.Args)
	}
	r.ReleaseArgs()
	answer := c.start(r.Method, err)
	a.Runners.Go(func() {
		defer c.release()
		r.Returner.PrepareReturn(copyResults(r.Returner, answer))
		r.Returner.Return()
		r.Returner.ReleaseResults()
	})
	return answer
}

// copyArgs copies the parameters of a call that go-capnp has queued. If the caller has released one of their capabilities by
// mistake, go-capnp panics.
func copyArgs(to, from capnp.Struct) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = errcode.Errorf("a capability in the parameters was released before the call was sent: %v", p)
		}
	}()
	return wire.Copy(to, from)
}

// copyResults waits for answer, and copies its results or returns its error.
func copyResults(to capnp.Returner, answer *capnp.Answer) error {
	from, err := answer.Future().Ptr()
	if err != nil {
		return fault.ErrorOf(err) // without the name of the method, which go-capnp adds again
	}
	if !from.IsValid() {
		return nil
	}
	results, err := to.AllocResults(from.Struct().Size())
	if err != nil {
		return err
	}
	defer results.Message().ResetReadLimit(math.MaxUint64) // as for results that a vat delivers
	return wire.Copy(results, from.Struct())
}
