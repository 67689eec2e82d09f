package engine

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/driver"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// This file lets a parcel travel in a bundle, and do without its Call until something needs that: see session.Thin.

// alwaysBundle bundles lone messages, too, if the linker sets it. The tests must pass either way.
var alwaysBundle string

// thinParcel is what a parcel keeps in place of its Call.
type thinParcel struct {
	ctx      context.Context
	sentWith *sendContext
	watched  driver.Watched
	options  *callctx.Options
	refs     fewRefs // until its turn
	transit  transit
	question session.ThinQuestion

	// Memory for the first message:
	receipt [1]receipt
	inline  [64]byte
}

var _ driver.ThinCaller = (*parcel)(nil)

// spareParcels has the parcels that have stayed thin. Whatever keeps a parcel beyond a turn inflates it.
var spareParcels = sync.Pool{New: func() any { return new(parcel) }}

// mayBeThin reports whether p can do without its call. A lone message keeps it, and its sender writes it at once.
func (p *parcel) mayBeThin() bool {
	c := p.call
	o := c.to.outbox.Load()
	switch {
	case plainPath != "", (p.charge.Trunk == nil || !p.charge.Trunk.IsShared()) && alwaysBundle == "":
		return false
	case !o.takesBundles.Load() && !p.charge.Paid.IsOfGroup(), c.to.isReleased():
		return false
	case c.raw != nil, builtin.IsInterface(c.method.InterfaceID):
		return false
	case c.mode == streamed: // A relay or a subscription follows the call of each item.
		return o.isFixed.Load() && c.options.Streams == nil && !c.followsCall && c.isSmall(0) && p.caller.FitsShort()
	case !c.options.IsOneWay && c.ctx.Done() != p.tally.withdrawn(): // A hook has added a cancellation to the detached context.
		return false
	}
	return c.isSmall(rpc.MaxShortCaps) && p.caller.FitsBundle() && p.tally.mayBeThinIn(c.e)
}

// postThin copies the message, ends its Call, and hands p to the loop.
func (p *parcel) postThin() {
	c, e, to := p.call, p.e, p.to
	o := to.outbox.Load()
	mayBatch := o.mayBatch(c, p.charge.Paid)
	c.params.bind(e)
	to.enterLoop()
	p.transit = to.beginTransit(p.mode)
	copy(p.refs[:], c.params.Refs)
	p.call, p.ctx, p.sentWith, p.options, p.receipt[0] = nil, c.ctx, c.sentWith, c.options, c.receipt
	p.messages = rpc.Messages(p.inline[:0]).Add(c.local.Method, c.paramContent().Segment())
	if p.needsReceipts() {
		p.receipts = p.receipt[:]
	}
	c.recycle()
	bytes := int64(len(p.messages) + p.caller.Size())
	p.paced = bytes
	if mayBatch {
		used, _ := p.charge.Paid.Credit.Usage()
		o.post(p, used.Count)
	} else {
		e.Loop.GatherCredited(p)
		to.seal()
	}
	e.pacer.pace(e.Loop, bytes)
}

// A pacer keeps the senders of thin parcels and batches from overflowing a connection's queue. Unlike other senders, they neither run
// the loop nor write, and Limits.QueueBytes can slow them down only after their messages have reached the connection.
type pacer struct {
	step            int64        // a part of Limits.QueueBytes
	posted, handled atomic.Int64 // bytes so far
}

// pace is called by a sender that has posted so many bytes.
func (x *pacer) pace(loop *turns.Loop, bytes int64) {
	posted := x.posted.Add(bytes)
	if posted-x.handled.Load() > x.step {
		loop.RunAfter(func() {})
	}
	if posted%x.step < bytes { // The writer has yielded, and goroutines that wake each other would keep it waiting.
		runtime.Gosched()
	}
}

// sendThin sends p in its turn, or reports false if it needs its call after all. That is always so during a stop, which keeps
// parcels: see Engine.Sent.
func (p *parcel) sendThin(to graph.Destination) bool {
	if p.tally.isUnwanted() || len(p.messages) > rpc.MaxShortBytes {
		return false
	}
	x := rpc.Short{Messages: p.messages, Count: p.charge.Amount.Count}
	if deadline := p.caller.Deadline; !deadline.IsZero() {
		x.Timeout = max(time.Until(deadline), 1)
	}
	if x.Count > 1 {
		route := flow.RouteOf(to)
		if !p.charge.Paid.TakesBatches(route) {
			return false
		}
		to, x.Route = route.Receiver, route.Tag
	}
	caps := make([]graph.Destination, 0, rpc.MaxShortCaps)
	for _, r := range p.refs.list() {
		if r.err != nil || r.isOfMessage() {
			return false
		}
		caps = append(caps, r.destination())
	}
	if !p.question.Send(p, to, &x, p.caller, caps) {
		return false
	}
	p.enterLane(p.thinCost())
	clear(p.refs[:])
	if p.done != nil {
		p.watch(p.ctx, p.done, p)
	}
	p.to.updateHost()
	p.to.endTransit(p.transit)
	return true
}

// thinCost is Call.cost for a thin parcel.
func (p *parcel) thinCost() int {
	return session.Cost(len(p.messages)-rpc.HeaderBytes, p.caller, len(p.refs.list()))
}

// Inflate implements session.Thin: it gives p the call that it would have had, in its turn or a later one. It is idempotent.
func (p *parcel) Inflate() {
	if p.call != nil {
		return
	}
	c := &Call{request: request{to: p.to, ctx: p.ctx, method: p.method, options: p.options, receipt: p.receipt[0], parcel: p, mode: p.mode}}
	c.transit, c.sentWith = p.transit, p.sentWith
	method, segment, _ := p.messages.Cut()
	c.e, c.local.Method, c.local.Size, c.local.Caller = p.e, method, len(segment), p.caller
	c.detach()
	p.e.Core.Begin(&c.local, SentCall{c})
	host, isBatch := p.question.To, p.charge.Amount.Count > 1
	if host == nil {
		c.local.Content, c.params.Refs = wire.CopySegment(segment), p.refs.list()
	} else {
		if isBatch {
			c.local.Method, c.host = rpc.Deliver, host
		}
		p.question.Adopt(p, &c.local)
	}
	p.call = c
	if isBatch {
		c.receipt = receipt{}
	} else {
		p.batchMemory = batchMemory{}
	}
	if host != nil {
		SentCall{c}.follow()
		p.e.After(p.e.Unwatch(p))
	}
}

// Succeeded implements driver.ThinCaller.
func (p *parcel) Succeeded() {
	// A stop has to wait for hooks and spans, so their parcel must stay in Engine.outgoing until they have ended.
	if p.call != nil || slices.ContainsFunc(p.receipts, func(r receipt) bool { return r.onEnd != nil }) {
		p.sent().local.Results.Return(nil, 0, nil)
		return
	}
	p.charge.End()
	if p.mode == streamed {
		p.e.After(p.e.Unwatch(p))
		p.item.End(nil, nil)
		p.window.End(p.size, &p.e.peerLimits)
	}
	if len(p.receipts) > 0 {
		p.e.reportLater(p.receipts)
	}
	p.e.outgoing.Done(&p.entry)
	p.recycle()
	*p = parcel{}
	spareParcels.Put(p)
}

// successes is the task that reports thin messages which have succeeded together.
type successes struct {
	e        *Engine
	receipts []receipt
}

var spareSuccesses = sync.Pool{New: func() any { return new(successes) }}

func (e *Engine) reportLater(all []receipt) {
	s, isOpen := e.LastTask().(*successes)
	if !isOpen {
		s = spareSuccesses.Get().(*successes)
		s.e = e
		e.After(s)
	}
	s.receipts = append(s.receipts, all...)
}

func (s *successes) Do() {
	now := s.e.Uptime()
	for i := range s.receipts {
		s.receipts[i].report(now, nil)
	}
	s.e, s.receipts = nil, s.receipts[:0]
	spareSuccesses.Put(s)
}
