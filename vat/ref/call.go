package ref

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/syncutil"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// A Call is a call made by generated code. After Begin, the code writes the parameters, and then calls one of Wait,
// Start, Send, Then and Stream.
type Call engine.Call

func (c *Call) inner() *engine.Call { return (*engine.Call)(c) }

// Begin begins a call of m. size is the size of the parameter struct, and bytes an estimate of its text and data.
func Begin(ctx context.Context, x Ref, m *capnp.Method, size capnp.ObjectSize, bytes int) *Call {
	return (*Call)(engine.Begin(ctx, x.inner(), m, size, bytes))
}

// Params returns the writer for the parameters.
func (c *Call) Params() Writer { return newWriter(c.inner().Params()) }

// Ref returns the reference in a field of the results, before they arrive. path leads to the field, through the structs
// around it. Ref must be called before the call is sent.
func (c *Call) Ref(path ...uint16) Ref { return newRef(c.inner().Ref(path...)) }

// Wait waits for the results, and sends c first unless Start did. The results are valid until End.
func (c *Call) Wait() Reader { return newReader(c.inner().Wait()) }

// Start sends the call. Wait returns the results later.
func (c *Call) Start() { c.inner().Start() }

// Send sends the call when the program needs only the references from Ref, not the other results.
func (c *Call) Send() { c.inner().Send() }

// Then sends c, and calls f once it finishes. f gets the results from Wait, which does not block then. No goroutine has
// to wait.
//
// f runs on a goroutine that may be about to run other methods, so it must not wait for anything.
func (c *Call) Then(f func()) { c.inner().Then(f) }

// Stream sends a streaming call without waiting for it to finish. It blocks while too many calls are in flight. The
// error may come from an earlier call on the reference.
func (c *Call) Stream() error { return c.inner().Stream() }

// Cancel cancels c, as if its context were done. It may be called after Then has returned, even once c has finished.
func (c *Call) Cancel() { c.inner().Cancel() }

// End releases the results.
func (c *Call) End() { c.inner().End() }

// Run sends c, and waits for it to finish unless it is a one-way message. Generated code calls it for methods without
// results.
func Run(c *Call) error {
	if c.inner().IsOneWay() {
		return c.inner().Post()
	}
	results := c.Wait()
	defer c.End()
	return results.Err()
}

// Later sends c, and returns a function that waits for its results. read is called once, however often the function is
// called.
func Later(c *Call, read func(Reader)) (wait func() error) {
	c.Start()
	return syncutil.OnceValue(func() error {
		r := c.Wait()
		defer c.End()
		read(r)
		return r.Err()
	})
}
