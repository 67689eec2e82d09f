package gocapnp

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/turns"
)

// deliver gives local code the results of a call, after the turn.
func (c *call) deliver() {
	if c.streamed >= 0 {
		c.to.root().to.Window().End(c.streamed, c.v.Core.Limits()) // go-capnp keeps the error.
	}
	s, err := c.RawResults()
	if msg := s.Message(); msg != nil {
		msg.CapTable().Reset(c.clients...) // releases what a method of this vat has put there
	} else {
		for _, client := range c.clients {
			client.Release()
		}
	}
	c.passStreamsOn(s.ToPtr())
	c.promise.Resolve(s.ToPtr(), err)
}

// Go implements capnpbugs.Call.
func (c *call) Go(f func()) { c.v.Runners.Go(f) }

// WarnLate implements capnpbugs.Call.
func (c *call) WarnLate() {
	c.v.Logger.Warn("results came late: a capability of them was taken twice before they were there. " +
		"Keep the client that the first take has returned")
}

// release is the ReleaseFunc of the caller.
func (c *call) release() {
	if c.isReleased.Swap(true) {
		return
	}
	select {
	case <-c.promise.Answer().Done():
	default:
		c.v.Loop.Do((*callReleased)(c))
	}
	c.promise.Release()
}

// callReleased is the event for a call whose results local code has released before their delivery. That cancels the call, unless
// its results are in use: local code may have called them, or keep clients for capabilities in them.
type callReleased call

func (e *callReleased) Handle() {
	c := (*call)(e)
	if !c.Keep() { // In most programs the context ends now.
		return
	}
	client := func(path []capnp.PipelineOp) capnp.Client { return c.v.Client(c.At(pathOf(path))) }
	if c.promise.RedirectFields(client, func() { c.v.Loop.Do(e) }) {
		c.v.Loop.Post(turns.Func(c.Abandon)) // Calls on released clients may still wait for their turns.
	}
}
