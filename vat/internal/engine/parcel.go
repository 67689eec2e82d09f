package engine

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/batch"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A parcel is a one-way message or stream item that goes through the loop, with the credit that it has taken. While it waits
// for its turn, later small ones of its reference can join it, and it becomes a batch. So batches grow with the load, and
// no message waits for a later one.
type parcel struct {
	entry mailbox.Entry // in Engine.outgoing
	call  *Call         // of the first message
	lane  *flow.Lane
	done  <-chan struct{} // of the context that all items of a stream's batch have

	peer     *mailbox.Credit // the share of the peer's limits that p uses, or nil
	hasSpare bool            // p has lane.Spare
	receiver graph.Destination
	sentAs   atomic.Pointer[Call] // the call that interceptors have made of it, or nil

	// The mutex of the outbox guards these until the parcel's turn.
	cost     mailbox.Amount
	messages batch.Messages // nil until a second one has joined
	methods  []*capnp.Method

	peerBytes int
	failures  []batch.Failure
	apart     atomic.Int32 // messages that were sent by themselves after all, and have not ended
}

// An outbox is the state of a reference whose messages go through the loop.
type outbox struct {
	lane atomic.Pointer[flow.Lane]

	mu        sync.Mutex // guards what follows
	open      *parcel    // takes more messages, because it is the reference's latest event; may be nil
	lastBytes int        // of the previous batch
}

// needOutbox returns the outbox of r, whose calls go through e.
func (r *Ref) needOutbox(e *Engine) *outbox {
	if r.outbox.Load() == nil {
		o := new(outbox)
		e.Loop.Run(func() { o.lane.Store(e.lanes.Find(e.Driver, r.destination())) })
		r.outbox.CompareAndSwap(nil, o)
	}
	return r.outbox.Load()
}

// seal closes the open parcel of r, because a message that joined it would overtake a call that was just queued. It must
// be called after the call is in the loop's queue: until then, another goroutine can open a parcel ahead of the call.
func (r *Ref) seal() {
	if o := r.outbox.Load(); o != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.open = nil
	}
}

// admitToLane waits until the receiver has room for c. Then c has joined a batch, and has ended, or else it has a parcel.
func (c *Call) admitToLane(ctx context.Context) (isJoined bool, err error) {
	o := c.to.needOutbox(c.e)
	l, cost := o.lane.Load(), mailbox.Amount{Count: 1, Bytes: c.local.Size}
	if err := c.take(ctx, &l.Credit, cost); err != nil {
		return false, err
	}
	if c.mayBatch(l) && c.join(o, l) {
		c.recycle()
		return true, nil
	}
	p := &parcel{call: c, lane: l, cost: cost}
	if err := p.takeShareOfPeer(ctx); err != nil {
		p.giveCredit()
		return false, err
	}
	if c.parcel, p.entry.Work = p, p; c.mode == streamed {
		p.done, c.number = c.ctx.Done(), c.to.Window().Begin(c.local.Size, c.e.Core.Limits())
		if o := c.options.Streams; o != nil {
			o.Began()
		}
	}
	c.e.outgoing.Track(&p.entry)
	return false, nil
}

// take waits for credit.
func (c *Call) take(ctx context.Context, from *mailbox.Credit, n mailbox.Amount) error {
	if from.TryTake(n) {
		return nil
	}
	c.e.Loop.Flush() // The credit may be in an open parcel.
	var err error
	on := &backlog{to: c.to, lane: c.to.outbox.Load().lane.Load(), isForRoom: true, isOneWay: c.mode == posted}
	waitFor(ctx, on, func() {
		for isFirst := true; isFirst || err == mailbox.ErrStalled && on.lane.HasAdvanced(c.e.Driver, c.to.destination); isFirst = false {
			err = from.Take(ctx, n, mailbox.Patience(c.mode == posted) && patienceOf(ctx))
		}
	})
	if err != nil {
		return admissionError(ctx, nil, err)
	}
	return nil
}

// takeShareOfPeer keeps one-way messages within the peer's limits. Busy receivers can use up one share. A second one gives
// each receiver room for one call, so stuck ones block nobody else. Streams have their windows for this.
func (p *parcel) takeShareOfPeer(ctx context.Context) error {
	c, peer := p.call, p.lane.Peer.Load()
	if peer == nil || c.mode == streamed {
		return nil
	}
	link, n := flow.LinkTo(peer, c.e.Core.Limits()), p.cost
	if link.Common.TryTake(n) {
		p.peer, p.peerBytes = &link.Common, n.Bytes
		return nil
	}
	if err := c.take(ctx, &p.lane.Spare, mailbox.Amount{Count: 1}); err != nil {
		return err
	}
	p.hasSpare = true
	err := c.take(ctx, &link.Reserve, n)
	if err == nil {
		p.peer, p.peerBytes = &link.Reserve, n.Bytes
	}
	return err
}

func (p *parcel) giveCredit() {
	if p.peer != nil {
		p.peer.Give(mailbox.Amount{Count: 1, Bytes: p.peerBytes})
	}
	if p.hasSpare {
		p.lane.Spare.Give(mailbox.Amount{Count: 1})
	}
	p.lane.Credit.Give(p.cost)
}

// mayBatch reports whether c can be part of a batch. A stream's batch fails as a whole, so it can't be taken apart, and
// needs a receiver that stays where it is.
func (c *Call) mayBatch(l *flow.Lane) bool {
	return plainPath == "" && l.Batching.Load() > 1 && c.isSmall(0) && !c.isIntercepted() && !c.to.isReleased() && (c.mode == posted || l.IsImport.Load())
}

// join adds c to the open parcel of its reference, if there is one that suits it.
func (c *Call) join(o *outbox, l *flow.Lane) bool {
	var done <-chan struct{}
	if c.mode == streamed {
		done = c.ctx.Done()
	}
	segment := c.paramContent().Segment()
	o.mu.Lock()
	defer o.mu.Unlock()
	p := o.open
	if p == nil || p.lane != l || p.call.mode != c.mode || c.mode == streamed && (p.call.method != c.method || p.done != done) {
		return false
	}
	first := p.call
	if c.mode == streamed {
		if !c.to.Window().Grow(batch.HeaderBytes+len(segment), c.e.Core.Limits()) {
			return false
		}
		first.local.Size += batch.HeaderBytes + len(segment)
	}
	if p.messages == nil {
		p.messages = make(batch.Messages, 0, o.lastBytes).Add(first.local.Method, first.paramContent().Segment())
	}
	if c.method != first.method && !slices.Contains(p.methods, c.method) {
		p.methods = append(p.methods, c.method)
	}
	p.messages = p.messages.Add(c.local.Method, segment)
	p.cost.Count, p.cost.Bytes = p.cost.Count+1, p.cost.Bytes+c.local.Size
	if p.cost.Count >= int(l.Batching.Load()) || len(p.messages) >= batch.FullBytes {
		o.open = nil
		c.e.Loop.Flush()
	}
	return true
}

// open hands p to the loop as the beginning of a batch, or reports false if it has to travel alone. While several messages
// are in flight, it waits for the next event, or for a millisecond at most, because each write wakes the peer.
func (p *parcel) open() bool {
	c := p.call
	used, _ := p.lane.Credit.Usage()
	if !c.mayBatch(p.lane) || c.mode == streamed && used.Count < 2 {
		return false
	}
	o := c.to.outbox.Load()
	o.mu.Lock() // The parcel must have its place in the loop before another sender can join it.
	defer o.mu.Unlock()
	if o.open = p; used.Count > 2 {
		c.e.Loop.Defer(p)
	} else {
		c.e.Loop.Post(p)
	}
	return true
}

// Follows implements turns.Follower. A batch bypasses a relay, so the relay must have forwarded the earlier calls.
func (*parcel) Follows() {}

// Fail implements turns.Failer.
func (p *parcel) Fail(err error) { p.call.Fail(err) }

// Handle implements turns.Event: an open parcel closes, and is sent.
func (p *parcel) Handle() {
	c := p.call
	o := c.to.outbox.Load()
	o.mu.Lock()
	if o.lastBytes = len(p.messages); o.open == p {
		o.open = nil
	}
	o.mu.Unlock()
	if p.peer != nil {
		p.peer.Overdraw(mailbox.Amount{Bytes: p.cost.Bytes - p.peerBytes})
		p.peerBytes = p.cost.Bytes
	}
	to := c.to.destination()
	switch route := flow.RouteOf(to); {
	case p.messages == nil:
		c.putOn(to)
	case c.mode == streamed || p.lane.TakesBatches(route):
		content, err := p.messages.Params()
		if err != nil {
			panic(err) // A batch is far smaller than a message can be.
		}
		c.e.ReleaseAfter(c.paramContent())
		if c.local.Content, c.local.Method = content, batch.Deliver; c.mode == posted {
			c.local.Size, c.host = content.Size(), session.HostOf(route)
		}
		c.putOn(route)
	default:
		p.sendApart(to)
	}
}

// sendApart sends the messages one by one, because the reference no longer leads to an object that takes batches.
func (p *parcel) sendApart(to graph.Destination) {
	e, all, isFirst := p.call.e, p.messages, true
	p.messages = nil
	p.apart.Store(int32(p.cost.Count - 1))
	for m, segment := range all.All() {
		if isFirst {
			isFirst = false
			p.call.putOn(to)
			continue
		}
		e.Put(to, m, wire.CopySegment(segment), func(_ capnp.Struct, err error) turns.Task {
			return turns.Func(func() {
				if err != nil {
					p.deadLetter(nil, m, err)
				}
				p.release()
			})
		})
	}
}

// enterLane makes later senders to the same receiver use one lane, in the turn that sends p.
func (p *parcel) enterLane() {
	e, to := p.call.e, p.call.to.destination()
	p.receiver = graph.End(to)
	l := e.lanes.Use(p.receiver, p.lane)
	if o := p.call.to.outbox.Load(); o.lane.Load() != l {
		o.lane.Store(l)
	}
	l.Follow(e.Driver, to)
}

// readFailures reads the results of a batch of one-way messages, between turns.
func (p *parcel) readFailures(results rpc.Content) (err error) {
	if content, ok := results.(*wire.Content); ok && p.messages != nil && p.call.mode == posted {
		p.failures, err = batch.ReadFailures(content, p.cost.Count)
	}
	return err
}

// end reports the dead letters of p, whose call has ended, and returns its credit.
func (p *parcel) end() {
	switch c := p.call; {
	case c.mode == streamed:
		c.leaveWindow()
	case c.err == nil:
		for _, f := range p.failures {
			p.deadLetter(c.host, f.Method, f.Exception)
		}
	case p.messages == nil:
		c.e.deadLetter(c.method, c.failure())
	default:
		for m := range p.messages.All() {
			p.deadLetter(c.host, m, c.err)
		}
	}
	p.release()
}

// cancel ends a parcel that was not sent.
func (p *parcel) cancel() {
	if c := p.call; c.mode == streamed {
		c.leaveWindow()
	}
	p.release()
}

// leaveWindow counts the end of a streaming call.
func (c *Call) leaveWindow() {
	c.to.Window().End(c.local.Size, c.e.Core.Limits())
	if o := c.options.Streams; o != nil {
		o.Ended(c.failure())
	}
}

func (p *parcel) release() {
	if p.apart.Add(-1) >= 0 {
		return
	}
	e := p.call.e
	if p.giveCredit(); p.receiver != nil {
		e.lanes.Unuse(p.receiver)
	}
	e.outgoing.Done(&p.entry)
}

func (p *parcel) deadLetter(host *session.Session, id rpc.Method, err error) {
	e, m := p.call.e, p.call.method
	for _, other := range p.methods {
		if other.InterfaceID == id.Interface && other.MethodID == id.Ordinal {
			m = other
		}
	}
	e.deadLetter(m, fault.OfCall(m, e.nameOf(host), err))
}

func (e *Engine) deadLetter(m *capnp.Method, err error) {
	if e.DeadLetter != nil {
		e.DeadLetter(*m, err)
	} else {
		e.Logger.Warn("one-way message failed", "err", err)
	}
}
