package engine

import (
	"sync"
	"sync/atomic"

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
	e      *Engine
	call   *session.Call
	caller *rpc.CallContext // of all messages
	params *wire.Content    // has their parameters
	series series
	left   atomic.Int32
	begun  int32 // messages that have left the series; the mailbox's lock guards it until the series is withdrawn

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
	n := mailbox.Amount{Count: count, Bytes: len(all) - count*batch.HeaderBytes}
	if err == nil && c.Caller.IdempotencyKey() != "" {
		err = fault.ErrorOf(rpc.KeyUnsupported("all messages of a batch would have the same key"))
	}
	if err == nil {
		err = b.box.Reserve(mailbox.Credited, n)
	}
	if err != nil {
		c.Fail(err)
		return nil
	}
	graph.ReleaseAll(c.Caps)
	c.Content, c.Caps, c.Owner = nil, nil, p
	if from := c.Caller; from != nil && from.Stream != 0 {
		p.caller = &rpc.CallContext{Deadline: from.Deadline, Metadata: from.Metadata, Stream: from.Stream, IsStreaming: true}
	} else if from != nil && len(from.Metadata) > 0 {
		p.caller = &rpc.CallContext{Metadata: from.Metadata, IsStreaming: true}
	}
	p.caller = p.caller.WithToken(c.Caller.DrainToken())
	if count == 0 {
		return turns.Func(p.end)
	}
	p.left.Store(int32(count))
	s := &p.series
	s.entry, s.binding, s.batch, s.caller, s.messages = mailbox.NewSeries(s, mailbox.Credited, n), b, p, p.caller, all
	return b.startLater(b.box.Enqueue(&s.entry))
}

// failed records the error of the message at index, unless it is nil.
func (p *peerBatch) failed(m rpc.Method, index int, err error) {
	if err != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.failures = append(p.failures, batch.Failure{Method: m, Index: index, Exception: fault.ExceptionOf(err)})
	}
}

func (p *peerBatch) messagesEnded(n int) {
	if n > 0 && p.left.Add(int32(-n)) == 0 {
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
	if p.series.binding == nil { // The batch was empty.
		if content, err := batch.ExactResults(); err == nil {
			results.Return(content, content.Size(), nil)
			return
		}
	}
	if len(p.failures) == 0 {
		results.Return(nil, 0, nil)
		return
	}
	if p.caller.Stream != 0 {
		results.Fail(p.failures[0].OfStream()) // The later calls of the stream have not run.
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
	b, cause := p.series.binding, lossOf(p.call)
	if b == nil {
		return
	}
	b.box.Hold() // The object must not close between turns.
	dropped := b.box.Withdraw(&p.series.entry)
	for _, work := range b.box.Running() {
		if x, ok := work.(*Message); ok && x.use.batch == p {
			if m := x.tie(); m != nil {
				m.interrupt(cause)
			}
		}
	}
	p.e.AfterReleasing(func() {
		p.messagesEnded(dropped)
		b.box.Release()
	})
}
