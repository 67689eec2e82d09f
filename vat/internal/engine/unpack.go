package engine

import (
	"context"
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
// that checks, counts or forwards single calls has to understand batches. A chain may also come from this vat: see chain.go.
type peerBatch struct {
	e      *Engine
	call   *session.Call
	caller *rpc.CallContext // of all messages
	params *wire.Content    // has their parameters
	series series
	left   atomic.Int32

	mu       sync.Mutex // guards what follows
	failures []batch.Failure
	chain
}

var errNoBatches = &rpc.Exception{Type: rpc.NotImplemented, Reason: "the object takes no batches"}

// unpack is Deliver for a call of vatnet.Batch.
func (b *binding) unpack(c *session.Call) turns.Task {
	if b.isForeign() || c.From == nil || c.Method != batch.Deliver && c.Method != batch.Chain {
		c.Fail(errNoBatches)
		return nil
	}
	p := &peerBatch{e: b.e, call: c, caller: callctx.OneWayCaller}
	p.params, _ = c.Content.(*wire.Content)
	all, count, err := batch.Read(p.params)
	if err == nil && count > 0 && c.Method == batch.Chain {
		return p.takeChain(b, all)
	}
	n := mailbox.Amount{Count: count, Bytes: len(all) - count*batch.HeaderBytes}
	if err == nil {
		err = b.box.Reserve(mailbox.Credited, n)
	}
	if err != nil {
		c.Fail(err)
		return nil
	}
	p.take()
	if from := c.Caller; from != nil && from.Stream != 0 {
		p.caller = &rpc.CallContext{Deadline: from.Deadline, Stream: from.Stream, IsStreaming: true}
	}
	if count == 0 {
		return turns.Func(p.end)
	}
	p.left.Store(int32(count))
	s := &p.series
	s.entry, s.binding, s.batch, s.messages = mailbox.NewSeries(s, mailbox.Credited, n), b, p, all
	return b.startLater(b.box.Enqueue(&s.entry))
}

// take takes over the call of p, which has been admitted.
func (p *peerBatch) take() {
	graph.ReleaseAll(p.call.Caps)
	p.call.Content, p.call.Caps, p.call.Owner = nil, nil, p
}

// failed records err, unless it is nil.
func (p *peerBatch) failed(m rpc.Method, err error) {
	if err != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.failures = append(p.failures, batch.Failure{Method: m, Exception: fault.ExceptionOf(err)})
	}
}

func (p *peerBatch) messagesEnded(n int) {
	if n > 0 && p.left.Add(int32(-n)) == 0 && !(p.isChain && p.goOn()) {
		p.end()
	}
}

func (p *peerBatch) end() {
	if p.carrier != nil {
		p.endLocalChain()
		return
	}
	if p.params != nil {
		p.params.Release()
	}
	p.e.Loop.Do(p)
}

// Handle implements turns.Event: it answers the call of p.
func (p *peerBatch) Handle() {
	switch results := p.call.Results; {
	case p.isChain:
		p.answerChain()
	case len(p.failures) == 0:
		results.Return(nil, 0, nil)
	case p.caller.Stream != 0:
		results.Fail(p.failures[0].Exception) // The later calls of the stream have not run.
	default:
		p.returnFailures(p.failures)
	}
}

// Fail implements turns.Failer.
func (p *peerBatch) Fail(err error) { p.call.Results.Fail(err) }

func (p *peerBatch) returnFailures(all []batch.Failure) {
	from := p.call.From
	p.returnContent(batch.WriteFailures(all, from.Err() == nil && p.e.IsTrusted(from)))
}

func (p *peerBatch) returnContent(content *wire.Content, err error) {
	if err != nil {
		p.Fail(err)
		return
	}
	p.call.Results.Return(content, content.Size(), nil)
}

// Canceled implements Canceler. As with single calls, messages that have not begun are dropped.
func (p *peerBatch) Canceled() {
	b, cause := p.series.binding, lossOf(p.call)
	if b == nil {
		return
	}
	if p.isChain {
		p.failed(p.call.Method, context.Canceled) // so that no call follows
	}
	b.box.Hold() // The object must not close between turns.
	dropped := b.box.Withdraw(&p.series.entry)
	for _, work := range b.box.Running() {
		if x, ok := work.(*Message); ok && x.loan.batch == p {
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
