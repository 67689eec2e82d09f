package engine

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/capability/gate"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// This file puts one-way messages into batches: see batch.go. A batch takes messages until its receiver, which is the
// object's queue or the vat's loop, gets to it. So batches grow with the load, and no message waits for a later one.

// spareMessages has calls whose messages were copied into batches. They keep their parameter struct for the next one.
var spareMessages = sync.Pool{New: func() any { return new(Call) }}

// beginOneWay is Begin for a one-way message.
func beginOneWay(size capnp.ObjectSize) (c *Call, hasParams bool) {
	c = spareMessages.Get().(*Call)
	content, _ := c.local.Content.(*wire.Content)
	switch {
	case content == nil:
		return c, false
	case c.root.Size() != size:
		content.Release()
		c.local.Content = nil
		return c, false
	}
	clear(content.Segment()[8:]) // after the root pointer
	return c, true
}

// recycle keeps c, whose message is in a batch.
func (c *Call) recycle() {
	if c.root.Size().PointerCount > 0 {
		c.local.Content.(*wire.Content).Release()
		c.local.Content = nil
	}
	c.to, c.ctx, c.e, c.params.Spare = nil, nil, nil, capnp.Struct{}
	spareMessages.Put(c)
}

// smallSegment returns the parameters of c if they fit into a batch, and nothing has to see c as a call of its own.
func (c *Call) smallSegment() []byte {
	segment := c.local.Content.(*wire.Content).Segment()
	if plainPath != "" || len(segment) > maxBatchedBytes || len(c.params.Refs) > 0 || c.e.OnCall != nil || c.isIntercepted() ||
		c.e.closed.Err() != nil {
		return nil
	}
	return segment
}

// postBatched adds c to a batch, or reports false if c has to be sent by itself.
func (c *Call) postBatched() (isPosted bool, err error) {
	segment := c.smallSegment()
	if segment == nil {
		return false, nil
	}
	if w, ok := c.ctx.(*oneWayContext); !ok || !w.isBare {
		if c.ctx.Value(metadataKey{}) != nil {
			return false, nil
		}
		if err := gate.Pass(c.ctx); err != nil {
			return true, err
		}
		defer func(ctx context.Context) {
			if isPosted && err == nil {
				tellSent(ctx)
			}
		}(c.ctx)
	}
	if b := c.directTarget(); b != nil {
		return c.postLocal(b, segment)
	}
	if o := c.to.outbox.Load(); o != nil && o.isBatching.Load() && !c.to.isReleased.Load() {
		return true, c.postRemote(o, segment)
	}
	return false, nil
}

// methodSet has the methods of a batch, for the names in its dead letters.
type methodSet []*capnp.Method

func (s *methodSet) add(m *capnp.Method) {
	if !slices.Contains(*s, m) {
		*s = append(*s, m)
	}
}

func (s methodSet) find(id rpc.Method) *capnp.Method {
	for _, m := range s {
		if m.InterfaceID == id.Interface && m.MethodID == id.Ordinal {
			return m
		}
	}
	return &capnp.Method{InterfaceID: id.Interface, MethodID: id.Ordinal}
}

// A localBatch is the source of a batch that local senders fill.
type localBatch struct {
	batch
	methods methodSet
	bytes   int // of the parameters

	// Many batches have one small message, and need only one allocation.
	fewMethods [1]*capnp.Method
	fewBytes   [headerBytes + 32]byte
}

func (l *localBatch) addLocked(m *capnp.Method, segment []byte) {
	l.messages = l.messages.add(m, segment)
	l.methods.add(m)
	l.count++
	l.bytes += len(segment)
}

func (l *localBatch) failed(id rpc.Method, err error) {
	m := l.methods.find(id)
	l.binding.e.deadLetter(m, callError(m, "", err))
}

func (l *localBatch) finished(n int, isLast bool) {
	freed := amount{messages: n}
	if isLast {
		freed.bytes = l.bytes
	}
	l.binding.credit.Load().give(freed)
}

// postLocal adds a message to the batch at the end of an object's queue, or to a new one.
func (c *Call) postLocal(b *binding, segment []byte) (isPosted bool, err error) {
	if _, isPool := b.runner.(*Pool); isPool { // Its messages go to different workers.
		return false, nil
	}
	mailbox := lazily(&b.credit)
	if err := mailbox.takeAndLock(c.ctx, amount{1, len(segment)}, b.capacity(), b.object); err != nil {
		return true, err
	}
	if l := b.queue.open.Load(); l != nil && l.binding == b && l.count < maxBatched && len(l.messages) < fullBatchBytes {
		l.addLocked(c.method, segment)
		mailbox.mu.Unlock()
		return true, nil
	}
	mailbox.mu.Unlock()

	l := new(localBatch)
	if !l.begin(b, l) {
		mailbox.give(amount{1, len(segment)})
		return false, nil
	}
	b.listReceiver()
	l.messages, l.methods = l.fewBytes[:0], l.fewMethods[:0]
	if expected := int(b.queue.batchBytes.Load()); expected > len(l.fewBytes) {
		l.messages = make(messages, 0, expected)
	}
	l.addLocked(c.method, segment)
	b.enqueueDirect(&l.entry)
	return true, nil
}

// closeBatchLocked keeps senders from adding to b, whose turn has come.
func (q *queue) closeBatchLocked(b *batch) {
	l, isLocal := b.source.(*localBatch)
	if !isLocal {
		return
	}
	q.open.CompareAndSwap(l, nil)
	mailbox := b.binding.credit.Load()
	mailbox.mu.Lock() // A sender may be adding a message right now.
	defer mailbox.mu.Unlock()
	q.batchBytes.Store(int32(len(b.messages)))
}

// An outbox has the state of a reference's one-way messages that go through the loop, and its open batches.
type outbox struct {
	credit     credit
	peer       atomic.Pointer[session.Session] // where the messages probably leave this vat; may be nil
	isBatching atomic.Bool                     // the reference leads to route, which takes batches

	isImport atomic.Bool // The reference is route itself, and not a relay that may lead elsewhere later.

	// These belong to the loop:
	route       graph.Destination // the latest import that was asked whether it takes batches; not held
	isRouteFast bool              // it does

	mu        sync.Mutex   // guards what follows
	open      *remoteBatch // At most one batch is open: the reference's latest event.
	stream    *streamBatch
	lastBytes int // of the previous batch
}

// needOutbox returns the outbox of r, whose calls go through e.
func (r *Ref) needOutbox(e *Engine) *outbox {
	if o := r.outbox.Load(); o != nil {
		return o
	}
	o := lazily(&r.outbox)
	if host := r.host.Load(); host != nil {
		o.peer.Store(host)
	} else {
		e.Loop.Run(func() { o.findPeer(r.destination()) })
	}
	return o
}

// findPeer notes where calls on d leave the vat, in a turn.
func (o *outbox) findPeer(d graph.Destination) {
	if next := forwardedBy(d); next != nil {
		d = next
	}
	o.peer.Store(session.NextHostOf(session.Behind(d, nil)))
}

// seal closes the open batch of r, because a message that joined it would overtake a call that was just queued. It must
// be called after the call is in the loop's queue: until then, another goroutine can open a batch ahead of the call.
func (r *Ref) seal() {
	if o := r.outbox.Load(); o != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.open, o.stream = nil, nil
	}
}

// batchCredit is how many one-way messages a batch counts for in a window. By default, a reference can have 64 in flight.
const batchCredit = 16

// postRemote adds a message to the batch that waits for the loop, or to a new one.
func (c *Call) postRemote(o *outbox, segment []byte) error {
	o.mu.Lock()
	open := o.open
	if open != nil && open.count < maxBatched && len(open.messages) < fullBatchBytes {
		open.add(c.method, segment)
		o.mu.Unlock()
		return nil
	}
	o.mu.Unlock()
	if open != nil {
		c.e.Loop.Flush()
	}

	if host := o.peer.Load(); host != nil && c.e.Connections.AwaitRoom(c.ctx, host) != nil {
		return CallerError(c.ctx)
	}
	release, err := c.takeCredit(amount{batchCredit, fullBatchBytes})
	if err != nil {
		return err
	}
	b := &remoteBatch{e: c.e, to: c.to, release: release}
	c.to.beginDetour()
	o.mu.Lock()
	defer o.mu.Unlock()
	b.messages = make(messages, 0, o.lastBytes)
	b.add(c.method, segment)
	o.open, o.stream = b, nil
	c.e.postBatch(b, o.credit.inFlight()/batchCredit)
	return nil
}

// postBatch adds an open batch to the loop. The caller holds the mutex of the outbox, so that the batch has its place before
// another sender can add to it. While several calls are in flight, the batch waits for the next event, or for a millisecond
// at most, because each write wakes the peer.
func (e *Engine) postBatch(b turns.Event, inFlight int) {
	if inFlight > 2 {
		e.Loop.Defer(b)
	} else {
		e.Loop.Post(b)
	}
}
