package engine

import (
	"cmp"
	"errors"
	"strings"
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// This file carries batches between vats, as calls of vatnet.Batch. A batch only ever goes from an import straight to the
// object behind it, so nothing that checks, counts or forwards single calls has to understand batches.

var deliverBatch = rpc.Method{Interface: vatnet.Batch_TypeID}

// A Forwarder is a Host that passes calls on.
type Forwarder interface {
	// Forwards returns where all calls go unchanged at the moment, or nil. It is called in a turn.
	Forwards() graph.Destination
}

// forwardedBy returns where the Forwarder at d sends its calls, or nil.
func forwardedBy(d graph.Destination) graph.Destination {
	if o, isObject := graph.End(d).(*session.Object); isObject {
		if f, ok := o.Host.(Forwarder); ok {
			return f.Forwards()
		}
	}
	return nil
}

// batchRoute returns the import that calls on d go to, if its peer knows batches. Otherwise it returns nil.
func batchRoute(d graph.Destination) graph.Destination {
	return session.BatchTarget(cmp.Or(forwardedBy(d), d))
}

// An ownCall is a call of the engine itself. ended gets its results or its failure, between turns.
type ownCall struct {
	session.LocalCall
	ended func(results capnp.Struct, err error) turns.Task
	e     *Engine
}

// put sends a one-way message, in a turn. It takes ownership of params, which may be nil.
func (e *Engine) put(to graph.Destination, m rpc.Method, params *wire.Content, ended func(capnp.Struct, error) turns.Task) {
	x := &ownCall{ended: ended, e: e}
	e.Core.Begin(&x.LocalCall, x)
	x.Method, x.Caller = m, oneWayStream.caller.Load()
	if params != nil {
		x.Content, x.Size = params, params.Size()
	}
	to.Put(&x.Call)
}

func (x *ownCall) Returned() turns.Task {
	defer x.Results.Forget()
	if failure := x.Results.Failure(); failure != nil {
		return x.ended(capnp.Struct{}, failure)
	}
	var root capnp.Ptr
	var err error
	if content, ok := x.Results.Content().(*wire.Content); ok {
		root, err = content.Message().Root()
	}
	return x.ended(root.Struct(), err)
}

func (x *ownCall) Fail(err error) { x.e.After(x.ended(capnp.Struct{}, err)) }

// considerBatches is called in the turn of a one-way message or a streaming call. While earlier ones are in flight, it looks
// for a route that takes batches.
func (c *Call) considerBatches(to graph.Destination) {
	switch o := c.to.outbox.Load(); {
	case c.mode == posted && o != nil:
		if o.findPeer(to); o.credit.inFlight() > 1 {
			o.askForBatches(c.e, to)
		}
	case c.mode == streamed && c.local.Size <= maxBatchedBytes && c.to.Window().inFlight() > 2 && session.BatchTarget(to) != nil:
		o = lazily(&c.to.outbox)
		o.findPeer(to)
		o.isImport.Store(true)
		o.askForBatches(c.e, to)
	}
}

// askForBatches asks a route once whether its object takes batches, with an empty one.
func (o *outbox) askForBatches(e *Engine, to graph.Destination) {
	if l := e.Core.Limits(); plainPath != "" || min(l.CallBytes/windowsOfPeer, l.MessageBytes) < 2*fullBatchBytes {
		return
	}
	route := batchRoute(to)
	if route == nil || route == o.route {
		o.isBatching.Store(route != nil && o.isRouteFast)
		return
	}
	o.route, o.isRouteFast = route, false
	e.put(route, deliverBatch, nil, func(_ capnp.Struct, err error) turns.Task {
		if o.route == route {
			o.isRouteFast = err == nil
			o.isBatching.Store(o.isRouteFast)
		}
		return nil
	})
}

// A remoteBatch is the event that sends a batch.
type remoteBatch struct {
	e       *Engine
	to      *Ref
	release func() // returns its credit

	// The mutex of the outbox guards these until the batch's turn.
	messages messages
	methods  methodSet
	count    int
}

func (b *remoteBatch) add(m *capnp.Method, segment []byte) {
	b.messages = b.messages.add(m, segment)
	b.methods.add(m)
	b.count++
}

// Follows implements turns.Follower. A batch bypasses a relay, so the relay must have forwarded the earlier calls.
func (*remoteBatch) Follows() {}

// Handle implements turns.Event.
func (b *remoteBatch) Handle() {
	o := b.to.outbox.Load()
	o.mu.Lock()
	if o.lastBytes = len(b.messages); o.open == b {
		o.open = nil
	}
	o.mu.Unlock()
	defer b.to.endDetour()

	to := b.to.destination()
	if route := batchRoute(to); route != nil && route == o.route && o.isRouteFast {
		if content, err := batchParams(b.messages); err == nil {
			host := session.HostOf(route)
			b.e.put(route, deliverBatch, content, func(results capnp.Struct, err error) turns.Task { return b.returned(host, results, err) })
			return
		}
	}
	o.isBatching.Store(false)
	b.sendEach(to)
}

// sendEach sends the messages one by one, because the reference no longer leads to an object that takes batches.
func (b *remoteBatch) sendEach(to graph.Destination) {
	left := b.count
	for m, segment := range b.messages.each() {
		b.e.put(to, m, wire.CopySegment(segment), func(_ capnp.Struct, err error) turns.Task {
			left--
			isLast := left == 0
			return turns.Func(func() {
				if err != nil {
					b.deadLetter(nil, m, err)
				}
				if isLast {
					b.release()
				}
			})
		})
	}
}

// returned reads the answer to a batch, and returns the task that reports its dead letters.
func (b *remoteBatch) returned(host *session.Session, results capnp.Struct, err error) turns.Task {
	var failures []messageFailure
	if err == nil {
		failures, err = readFailures(vatnet.Batch_deliver_Results(results), b.count)
	}
	if err != nil {
		for m := range b.messages.each() {
			failures = append(failures, messageFailure{m, ExceptionOf(err)})
		}
	}
	return turns.Func(func() {
		b.release()
		for _, f := range failures {
			b.deadLetter(host, f.method, f.Exception)
		}
	})
}

func (b *remoteBatch) deadLetter(host *session.Session, id rpc.Method, err error) {
	m := b.methods.find(id)
	b.e.deadLetter(m, callError(m, b.e.nameOf(host), err))
}

// A messageFailure is a message of a batch that has failed.
type messageFailure struct {
	method rpc.Method
	*rpc.Exception
}

func readFailures(results vatnet.Batch_deliver_Results, most int) (all []messageFailure, err error) {
	list, err := results.Failures()
	for i := range min(list.Len(), most) {
		f := list.At(i)
		e := &rpc.Exception{Type: rpc.ExceptionType(min(f.Type(), uint16(rpc.NotImplemented)))}
		reason, reasonErr := f.Reason()
		details, detailsErr := f.Details()
		for j := range min(details.Len(), rpc.MaxDetails) {
			data, _ := details.At(j).Data() // An unreadable detail is empty.
			e.Details = append(e.Details, rpc.Detail{ID: details.At(j).Id(), Data: string(data[:min(len(data), maxFailure)])})
		}
		if err = errors.Join(reasonErr, detailsErr); err != nil {
			return nil, err
		}
		e.Reason = shortened(reason)
		all = append(all, messageFailure{rpc.Method{Interface: f.InterfaceId(), Ordinal: f.MethodId()}, e})
	}
	return all, err
}

func shortened(reason string) string {
	return strings.Clone(strings.ToValidUTF8(reason[:min(len(reason), maxFailure)], ""))
}

func writeFailures(all []messageFailure, isTrusted bool) (*wire.Content, error) {
	content, s, err := wire.NewContent(capnp.ObjectSize{PointerCount: 1})
	if err != nil {
		return nil, err
	}
	list, err := vatnet.Batch_deliver_Results(s).NewFailures(int32(len(all)))
	for i := 0; i < len(all) && err == nil; i++ {
		f, e := list.At(i), all[i].Exception
		if !isTrusted {
			e = e.ForStranger()
		}
		f.SetInterfaceId(all[i].method.Interface)
		f.SetMethodId(all[i].method.Ordinal)
		f.SetType(uint16(e.Type))
		details, detailsErr := f.NewDetails(int32(min(len(e.Details), rpc.MaxDetails)))
		err = errors.Join(detailsErr, f.SetReason(shortened(e.Reason)))
		for j := range details.Len() {
			if d := e.Details[j]; len(d.Data) <= maxFailure {
				details.At(j).SetId(d.ID)
				err = errors.Join(err, details.At(j).SetData([]byte(d.Data)))
			}
		}
	}
	return content, err
}

var errNoBatches = &rpc.Exception{Type: rpc.NotImplemented, Reason: "the object takes no batches"}

// A peerBatch is the source of a batch that a peer has sent. It is the Owner of the call.
type peerBatch struct {
	batch
	call   *session.Call
	params *wire.Content // has the messages

	mu       sync.Mutex // guards failures
	failures []messageFailure
}

// deliverBatch is Deliver for a call of vatnet.Batch.
func (b *binding) deliverBatch(c *session.Call) turns.Task {
	_, isPool := b.runner.(*Pool)
	if isPool || b.isForeign() || c.From == nil || c.Method != deliverBatch {
		c.Fail(errNoBatches)
		return nil
	}
	p := &peerBatch{call: c}
	all, count, err := p.read()
	if err != nil {
		c.Fail(err)
		return nil
	}
	if !p.begin(b, p) {
		c.Fail(errNoBatches)
		return nil
	}
	graph.ReleaseAll(c.Caps)
	c.Content, c.Caps, c.Owner = nil, nil, p
	p.messages, p.count, p.from = all, count, c.From
	if from := c.Caller; from != nil && from.Stream != 0 {
		p.caller = &rpc.CallContext{Deadline: from.Deadline, Stream: from.Stream, IsStreaming: true}
	}
	if count == 0 {
		return turns.Func(p.left)
	}
	return b.enqueue(&p.entry)
}

func (p *peerBatch) read() (all messages, count int, err error) {
	if p.params, _ = p.call.Content.(*wire.Content); p.params == nil {
		return nil, 0, nil
	}
	root, err := p.params.Message().Root()
	if err != nil {
		return nil, 0, err
	}
	if all, err = vatnet.Batch_deliver_Params(root.Struct()).Messages(); err != nil {
		return nil, 0, err
	}
	count, err = all.check()
	return all, count, err
}

func (p *peerBatch) failed(m rpc.Method, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failures = append(p.failures, messageFailure{m, ExceptionOf(err)})
}

func (p *peerBatch) finished(_ int, isLast bool) {
	if !isLast {
		return
	}
	if p.params != nil {
		p.params.Release()
	}
	p.binding.e.Loop.Do(&turns.Attempt{Try: p.answer, GiveUp: p.call.Results.Fail})
}

func (p *peerBatch) answer() {
	e, results := p.binding.e, p.call.Results
	if len(p.failures) == 0 {
		results.Return(nil, 0, nil)
		return
	}
	if p.caller.Stream != 0 {
		results.Fail(p.failures[0].Exception) // The later calls of the stream have not run.
		return
	}
	content, err := writeFailures(p.failures, p.from.Err() == nil && e.IsTrusted(p.from))
	if err != nil {
		results.Fail(err)
		return
	}
	results.Return(content, content.Size(), nil)
}

// Canceled implements Canceler. As with single calls, messages that have not begun are dropped.
func (p *peerBatch) Canceled() {
	q, cause := &p.binding.queue, lossOf(p.call)
	p.yields.Store(true)
	wasQueued := q.withdraw(&p.entry)
	for _, m := range q.running() {
		if d := m.direct(); d != nil && d.message != nil && d.message.batch == &p.batch {
			m.interrupt(cause)
		}
	}
	if wasQueued {
		p.binding.e.After(turns.Func(p.left))
	}
}
