package engine

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/capability/gate"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// This file batches the small calls of a stream. While a streaming call waits for the loop, later ones join it, and it
// becomes a call of vatnet.Batch. For the window and for errors, it stays one streaming call.

// A streamBatch is the event that sends such a call.
type streamBatch struct {
	*Call
	done <-chan struct{} // of the context that all its calls have

	// The mutex of the outbox guards these until the batch's turn.
	messages messages // nil until a second call has joined
	count    int
}

// streamSegment returns the parameters of a streaming call that may be part of a batch, or nil.
func (c *Call) streamSegment() []byte {
	o := c.to.outbox.Load()
	if o == nil || !o.isImport.Load() || !o.isBatching.Load() || c.params.Err != nil || c.raw != nil {
		return nil
	}
	if segment := c.smallSegment(); segment != nil && c.ctx.Value(metadataKey{}) == nil {
		return segment
	}
	return nil
}

// joinStream adds c to the open batch of its reference, or reports false if c has to be sent by itself.
func (c *Call) joinStream(w *Window) bool {
	segment := c.streamSegment()
	if segment == nil || c.ctx.Err() != nil || c.to.isReleased.Load() || gate.Pass(c.ctx) != nil {
		return false
	}
	o, done := c.to.outbox.Load(), c.ctx.Done()
	o.mu.Lock()
	defer o.mu.Unlock()
	b := o.stream
	if b == nil || b.method != c.method || b.done != done {
		return false
	}
	if b.count == maxBatched || len(b.messages) >= fullBatchBytes {
		c.e.Loop.Flush()
		return false
	}
	if !w.grow(headerBytes+len(segment), c.e.Core.Limits()) {
		return false
	}
	if b.messages == nil {
		b.messages = make(messages, 0, o.lastBytes).add(b.method, b.local.Content.(*wire.Content).Segment())
	}
	b.messages = b.messages.add(c.method, segment)
	b.local.Size += headerBytes + len(segment)
	b.count++
	return true
}

// joined ends c, whose parameters joinStream has copied.
func (c *Call) joined() {
	tellSent(c.ctx)
	c.local.Content.(*wire.Content).Release()
	*c = Call{}
	spareCalls.Put(c)
}

// openStream hands c to the loop as the beginning of a batch, or reports false if c has to be sent by itself.
func (c *Call) openStream() bool {
	if c.mode != streamed || c.streamSegment() == nil || c.local.Caller.Size() > 0 {
		return false
	}
	inFlight := c.to.Window().inFlight()
	if inFlight < 2 {
		return false
	}
	o, b := c.to.outbox.Load(), &streamBatch{Call: c, done: c.ctx.Done(), count: 1}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.open, o.stream = nil, b
	c.e.postBatch(b, inFlight)
	return true
}

// Handle implements turns.Event.
func (b *streamBatch) Handle() {
	o := b.to.outbox.Load()
	o.mu.Lock()
	if o.stream == b {
		o.stream = nil
	}
	o.lastBytes = len(b.messages)
	o.mu.Unlock()
	if b.messages != nil {
		content, err := batchParams(b.messages)
		if err != nil {
			panic(err) // A batch is far smaller than a message can be.
		}
		b.e.After((*released)(b.local.Content.(*wire.Content)))
		b.local.Content, b.local.Method = content, deliverBatch
	}
	b.Call.Handle()
}

// batchParams returns the parameters of vatnet.Batch.deliver.
func batchParams(all messages) (*wire.Content, error) {
	content, params, err := wire.NewContentFor(capnp.ObjectSize{PointerCount: 1}, len(all))
	if err != nil {
		return nil, err
	}
	return content, wire.SetData(params, 0, all)
}

// grow adds bytes to the latest call. It reports false if a call has failed.
func (w *Window) grow(bytes int, l session.Limits) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failed != nil {
		return false
	}
	w.add(bytes, 0, l)
	w.pace.begin(w.pace.last+bytes, w.bytes, w.calls, w.isCapped(l, 0))
	w.isReported = false
	return true
}

func (w *Window) inFlight() (calls int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.calls
}
