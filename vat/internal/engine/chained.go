package engine

import (
	"context"
	"time"

	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/batch"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A chain is the state of a peerBatch whose messages are the calls of a chain: see chain.go.
type chain struct {
	isChain bool
	carrier *direct       // the call that has brought a chain from this vat; nil for a peer's
	began   time.Duration // by Engine.Uptime
	ended   int           // calls; the mutex of the batch guards it
}

var chainCaller = new(rpc.CallContext)

// takeChain is unpack for a chain.
func (p *peerBatch) takeChain(b *binding, all batch.Messages) turns.Task {
	duty, err := p.beginChain(b, all)
	if err != nil {
		p.call.Fail(admissionError(context.Background(), b, err))
		return nil
	}
	p.take()
	return b.startLater(duty)
}

// sendLocalChain is sendLocal for a chain. A direct call carries it, and has no method or entry of its own.
func (c *Call) sendLocalChain(ctx context.Context, b *binding) error {
	d := c.newDirect(b)
	d.stage.swap(running)
	p := &peerBatch{e: b.e, call: &d.memory}
	d.carried, d.began, d.entry.Kind, p.carrier = p, 0, mailbox.Chore, d
	all, _, _ := batch.Read(d.args) // Chainer has written them.
	b.list()
	duty, err := p.beginChain(b, all)
	if err != nil {
		d.undo(err)
		return admissionError(ctx, b, err)
	}
	b.start(duty)
	return nil
}

// beginChain admits the first call of the chain p.
func (p *peerBatch) beginChain(b *binding, all batch.Messages) (mailbox.Duty, error) {
	if p.isChain, p.began, p.caller = true, p.e.Uptime(), chainCaller; p.call.Caller != nil {
		p.caller = &rpc.CallContext{Deadline: p.call.Caller.Deadline}
	}
	s := &p.series
	s.entry, s.binding, s.batch, s.messages = mailbox.NewSeries(s, mailbox.Call, mailbox.Amount{Count: 1}), b, p, all
	return p.putLink()
}

// putLink admits the next call of the chain p. The entry of its series only ever counts that one.
func (p *peerBatch) putLink() (mailbox.Duty, error) {
	s := &p.series
	m, segment, _ := s.messages.Cut()
	s.entry.Kind, s.entry.Bytes = s.binding.kindOfCall(m), uint32(len(segment))
	p.left.Store(1)
	duty, err := s.binding.box.Put(&s.entry)
	if err != nil {
		p.left.Store(0)
	}
	return duty, err
}

// goOn is called when a call of the chain p has ended. It admits the next one, or reports false.
func (p *peerBatch) goOn() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended++; !p.hasNextLocked() {
		return false
	}
	duty, err := p.putLink() // If the mailbox refuses it, the caller finds out why when it sends the call again.
	p.series.binding.start(duty)
	return err == nil
}

// replaceLink is like goOn, for a call that has succeeded and still has its turn, in the entry x: see Message.Repeat.
func (p *peerBatch) replaceLink(x *mailbox.Entry, split func(work any) uint32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	isNext := p.hasNextLocked() && p.series.binding.box.Replace(x, &p.series, split)
	if isNext {
		p.ended++
	}
	return isNext
}

func (p *peerBatch) hasNextLocked() bool {
	return len(p.failures) == 0 && len(p.series.messages) > 0 && p.e.Uptime()-p.began < chainAckTime
}

// outcome returns how many calls have succeeded, unless one has failed.
func (p *peerBatch) outcome() (succeeded int, failed []batch.Failure) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ended, p.failures[:min(len(p.failures), 1)]
}

// answerChain answers a peer's chain, in a turn. After failChainEarly, the second answer has no effect.
func (p *peerBatch) answerChain() {
	switch succeeded, failed := p.outcome(); {
	case len(failed) == 0:
		p.returnContent(batch.WriteSucceeded(succeeded))
	case batch.IsRefusal(failed[0].Exception):
		p.returnFailures([]batch.Failure{{Method: failed[0].Method, Exception: failed[0].AfterRun()}})
	default:
		p.Fail(failed[0].Exception)
	}
}

func (p *peerBatch) endLocalChain() {
	var err error
	if succeeded, failed := p.outcome(); len(failed) > 0 {
		err = failed[0].Exception
	} else {
		p.carrier.content, err = batch.WriteSucceeded(succeeded)
	}
	p.carrier.Incoming.end(err)
}

// failChainEarly is Incoming.failEarly for a call of the chain p.
func (p *peerBatch) failChainEarly(m rpc.Method, err error) {
	if p.failed(m, err); p.carrier != nil {
		p.carrier.failEarly(err)
	} else {
		p.e.Loop.Do(p)
	}
}

// Canceled implements driver.Canceler.
func (d *direct) Canceled() {
	if d.carried != nil {
		d.carried.Canceled()
	} else {
		d.Incoming.Canceled()
	}
}

// chain returns the chain that m is a call of, or nil.
func (m *Incoming) chain() *peerBatch {
	if d := m.direct(); d != nil && d.message != nil {
		if p := d.message.loan.batch; p != nil && p.isChain {
			return p
		}
	}
	return nil
}
