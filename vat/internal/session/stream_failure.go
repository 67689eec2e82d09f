package session

import "github.com/vatwork/vatwork/vat/internal/rpc"

// Streams remembers the streams that have failed: see rpc.CallContext.Stream. Its methods may be called at any time. c may be nil.
type Streams interface {
	// Fail records that a call with the context c has failed, if it is a streaming call.
	Fail(c *rpc.CallContext, err error)
	// Failure returns the error of an earlier call in the stream that c belongs to or follows, or nil.
	Failure(c *rpc.CallContext) error
	// Continue makes the stream to fail if the stream from has failed, or fails later.
	Continue(from, to uint32)
	// Exception converts an error of package streams for the call that has to report it.
	Exception(err error) *rpc.Exception
}

// Streams returns Config.Streams.
func (v *Core) Streams() Streams { return v.cfg.Streams }

// hasFailed reports whether the stream of the item c has failed.
func (v *Core) hasFailed(c *rpc.CallContext) bool { return v.cfg.Streams.Failure(c) != nil }

// failStream records that the call of r has failed, if it is a streaming call. Each vat on its route does that. A call can fail before it
// reaches its object, and later calls can take another route: a relay may lead to another host when it has lost the first one.
func (r *Response) failStream(err error) {
	if r.stream != 0 {
		r.vat.cfg.Streams.Fail(&rpc.CallContext{Stream: r.stream, IsStreaming: true}, err)
	}
}

// isOver reports whether c must not continue: it was canceled, or an earlier call of the same stream has failed. It
// then drops c.
func (c *Call) isOver() bool {
	if response := c.Results; response.state == responseOpen {
		if c.Caller.OrderedBy() == 0 {
			return false
		}
		err := response.vat.cfg.Streams.Failure(c.Caller)
		if err == nil {
			c.joinStream()
			return false
		}
		response.Fail(exception(err).AfterRun()) // It is the error of another call.
	}
	c.releaseParams()
	return true
}

// joinStream records the stream of c in its response.
func (c *Call) joinStream() {
	if c.Caller != nil && c.Caller.IsStreaming {
		c.Results.stream = c.Caller.Stream
	}
}
