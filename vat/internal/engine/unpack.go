package engine

import (
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/batch"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A peerBatch is a peer's call of vatnet.Batch, whose messages are in a mailbox. It is the Owner of that call, and answers
// it when the last message has ended. A batch only ever goes from an import straight to the object behind it, so nothing
// that checks, counts or forwards single calls has to understand batches.
type peerBatch struct {
	e        *Engine
	call     *session.Call
	caller   *rpc.CallContext // of all messages
	params   *wire.Content    // has their parameters
	messages []Message
	left     atomic.Int32

	mu       sync.Mutex // guards failures
	failures []batch.Failure
}

var errNoBatches = &rpc.Exception{Type: rpc.NotImplemented, Reason: "the object takes no batches"}

// unpack is Deliver for a call of vatnet.Batch.
func (b *binding) unpack(c *session.Call) turns.Task {
	if b.isForeign() || c.From == nil || c.Method != batch.Deliver {
		c.Fail(errNoBatches)
		return nil
	}
	p := &peerBatch{e: b.e, call: c, caller: callctx.OneWayCaller}
	p.params, _ = c.Content.(*wire.Content)
	all, count, err := batch.Read(p.params)
	if err == nil {
		err = b.box.Reserve(mailbox.Message, mailbox.Amount{Count: count, Bytes: len(all) - count*batch.HeaderBytes})
	}
	if err != nil {
		c.Fail(err)
		return nil
	}
	graph.ReleaseAll(c.Caps)
	c.Content, c.Caps, c.Owner = nil, nil, p
	if from := c.Caller; from != nil && from.Stream != 0 {
		p.caller = &rpc.CallContext{Deadline: from.Deadline, Stream: from.Stream, IsStreaming: true}
	}
	if count == 0 {
		return turns.Func(p.end)
	}
	p.left.Store(int32(count))
	p.messages = make([]Message, count)
	var memory [batch.MaxMessages]*mailbox.Entry
	entries, method := memory[:0], new(capnp.Method)
	for m, segment := range all.All() {
		if method.InterfaceID != m.Interface || method.MethodID != m.Ordinal {
			method = &capnp.Method{InterfaceID: m.Interface, MethodID: m.Ordinal}
		}
		x := &p.messages[len(entries)]
		x.binding, x.method, x.batch = b, method, p
		x.begin(segment)
		entries = append(entries, &x.entry)
	}
	return b.startLater(b.box.Enqueue(entries...))
}

// messageEnded is called once for each message. err may be nil.
func (p *peerBatch) messageEnded(m rpc.Method, err error) {
	if err != nil {
		p.mu.Lock()
		p.failures = append(p.failures, batch.Failure{Method: m, Exception: fault.ExceptionOf(err)})
		p.mu.Unlock()
	}
	if p.left.Add(-1) == 0 {
		p.end()
	}
}

func (p *peerBatch) end() {
	if p.params != nil {
		p.params.Release()
	}
	p.e.Loop.Do(&turns.Attempt{Try: p.answer, GiveUp: p.call.Results.Fail})
}

func (p *peerBatch) answer() {
	results, from := p.call.Results, p.call.From
	if len(p.failures) == 0 {
		results.Return(nil, 0, nil)
		return
	}
	if p.caller.Stream != 0 {
		results.Fail(p.failures[0].Exception) // The later calls of the stream have not run.
		return
	}
	content, err := batch.WriteFailures(p.failures, from.Err() == nil && p.e.IsTrusted(from))
	if err != nil {
		results.Fail(err)
		return
	}
	results.Return(content, content.Size(), nil)
}

// Canceled implements Canceler. As with single calls, messages that have not begun are dropped.
func (p *peerBatch) Canceled() {
	var dropped []*Message
	for i := len(p.messages) - 1; i >= 0; i-- { // last to first, so that none begins after an earlier one was dropped
		if x := &p.messages[i]; x.state.CompareAndSwap(queued, finished) {
			dropped = append(dropped, x)
		} else if m := x.tie(); m != nil {
			m.interrupt(lossOf(p.call))
		}
	}
	p.e.After(turns.Func(func() {
		for _, x := range dropped {
			x.binding.box.Done(&x.entry)
			p.messageEnded(rpc.Method{}, nil)
		}
	}))
}
