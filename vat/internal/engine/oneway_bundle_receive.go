package engine

import (
	"github.com/vatwork/vatwork/internal/core/mailbox"
	"github.com/vatwork/vatwork/vat/internal/driver"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// This file makes a peerBatch of a call in a bundle, which does without its session.Call until something needs that: see
// session.Thin. Most have a single message. That is stored and run like a batched one, but the call is its own: it can end in
// a tail call, and fail or be canceled by itself.

var (
	_ session.ThinHost = (*binding)(nil)
	_ driver.ThinCall  = (*peerBatch)(nil)
)

// TakesThin implements session.ThinHost. An observer needs the time at which each call has arrived.
func (b *binding) TakesThin(m rpc.Method) bool {
	if b.isForeign() || b.isPage || b.e.IsObserved() {
		return false
	}
	return m == rpc.Deliver || m.FollowsStreams()
}

// TakeThin implements session.ThinHost.
func (b *binding) TakeThin(a session.ThinAnswer, x *rpc.Short, caller *rpc.CallContext, caps [rpc.MaxShortCaps]graph.Destination) session.Thin {
	p := &peerBatch{e: b.e, ThinAnswer: a, method: x.Method(), caller: caller}
	s := &p.series
	p.fill(b, append(s.inline[:0], x.Messages...), x.Count) // A copy, or a stuck receiver would keep the whole bundle.
	if x.Caps.Len > 0 {
		s.refs = new(fewRefs)
	}
	for i, d := range caps[:x.Caps.Len] {
		s.refs[i] = newSettledRef(b.e, d)
		if session.TakesBundles(d) { // It is likely to get a reply, whose sender would have to wait for a turn in needOutbox.
			o := new(outbox)
			o.refresh(b.e, s.refs[i], false)
			s.refs[i].outbox.Store(o)
		}
	}
	return p
}

// Deliver implements driver.ThinCall.
func (p *peerBatch) Deliver() turns.Task {
	b := p.series.binding
	duty, err := b.box.Put(&p.series.entry)
	if err != nil {
		p.Inflate()
		p.call.Refuse(b.admissionError(err))
		return turns.Func(p.releaseRefs)
	}
	if b.watchIf(duty)&mailbox.MustRun == 0 {
		return nil
	}
	return (*startShared)(b)
}

// startShared is like startRun, but slow objects share goroutines, as they do for local messages. On a new goroutine, a
// method would have to grow the stack, and would never seem short again.
type startShared binding

func (s *startShared) Do() { s.e.Loop.StartShared((*run)(s), s.took.Load() < int32(shortMethod)) }

// Inflate implements session.Thin. It is idempotent.
func (p *peerBatch) Inflate() {
	if p.call == nil {
		p.Adopt(p, p.method, p.caller, &p.call)
	}
}

// isSingle reports whether the call of p, which may be nil, is that of its only message.
func (p *peerBatch) isSingle() bool { return p != nil && p.method != rpc.Deliver }

// single returns the peerBatch whose only message m is, or nil.
func (m *Incoming) single() *peerBatch {
	if d := m.direct(); d != nil && d.message != nil && d.message.use.batch.isSingle() {
		return d.message.use.batch
	}
	return nil
}
