package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// This file runs batches, the fast path of one-way messages. Small messages without references or metadata are appended to a
// byte slice, which takes one place in the mailbox, or one call to a peer. outbox.go fills batches.

// The format of a batch, as in vatnet.Batch: each message is a header, and then its parameters as one segment.
const (
	headerBytes = 16 // the interface id in 8 bytes, the method id in 4, and the bytes of the segment in 4

	maxBatched      = 256      // one-way messages in a batch; beyond: a new batch starts; an oversized incoming batch is refused
	maxBatchedBytes = 1 << 10  // parameter bytes of a batched message; beyond: it is sent individually
	fullBatchBytes  = 16 << 10 // a batch with this many bytes takes no more messages
)

// messages are the content of a batch.
type messages []byte

func (all messages) add(m *capnp.Method, segment []byte) messages {
	all = binary.LittleEndian.AppendUint64(all, m.InterfaceID)
	all = binary.LittleEndian.AppendUint64(all, uint64(m.MethodID)|uint64(len(segment))<<32)
	return append(all, segment...)
}

// at returns the message that begins at an offset, and the offset of the next one.
func (all messages) at(offset int) (m rpc.Method, segment []byte, next int) {
	header := binary.LittleEndian.Uint64(all[offset+8:])
	m = rpc.Method{Interface: binary.LittleEndian.Uint64(all[offset:]), Ordinal: uint16(header)}
	next = offset + headerBytes + int(header>>32)
	return m, all[offset+headerBytes : next : next], next
}

func (all messages) each() iter.Seq2[rpc.Method, []byte] {
	return func(yield func(rpc.Method, []byte) bool) {
		for offset := 0; offset < len(all); {
			m, segment, next := all.at(offset)
			if offset = next; !yield(m, segment) {
				return
			}
		}
	}
}

var errBadBatch = errors.New("the batch is malformed, or too large")

// check checks the messages of a peer, and counts them.
func (all messages) check() (count int, err error) {
	for ; len(all) > 0; count++ {
		if len(all) < headerBytes || count == maxBatched {
			return 0, errBadBatch
		}
		size := binary.LittleEndian.Uint32(all[12:])
		if size == 0 || size%8 != 0 || size > maxBatchedBytes || int(size) > len(all)-headerBytes {
			return 0, errBadBatch
		}
		all = all[headerBytes+size:]
	}
	return count, nil
}

// A batch is an entry of a queue with several one-way messages. It stays at the head until all of them have begun.
type batch struct {
	entry
	source batchSource
	from   *session.Session // nil for local senders
	caller *rpc.CallContext // of all its messages

	// Local senders add to these while the batch is queue.open. Its first turn ends that.
	messages messages
	count    int

	contexts []MessageContext  // one for each message; nil before the first turn
	few      [1]MessageContext // the memory of contexts in a short batch
	cursor   atomic.Uint64     // the number and the offset of the next message
	yields   atomic.Bool       // the batch must give up the turn after the current message

	mu       sync.Mutex // guards what follows
	running  int        // directs that run its messages
	isQueued bool

	reclaimed int32 // messages that reclaim has reported to the source; guarded by the mutex of the queue
}

// A batchSource learns what becomes of the messages of a batch.
type batchSource interface {
	failed(m rpc.Method, err error)
	// finished is called for n messages that have run, or never will. isLast says that the batch is over.
	finished(n int, isLast bool)
}

// run implements work. queue.next never returns a batch.
func (*batch) run() (turns.Event, bool) { panic("engine: a batch has no turn of its own") }

// claim takes the next message. If only is not nil, it must be a call of that method.
func (b *batch) claim(only *rpc.Method) (ctx *MessageContext, m rpc.Method, segment []byte) {
	cursor := b.cursor.Load()
	number, offset := int(cursor>>32), int(uint32(cursor))
	if number == b.count {
		return nil, m, nil
	}
	m, segment, next := b.messages.at(offset)
	if only != nil && m != *only || !b.cursor.CompareAndSwap(cursor, uint64(number+1)<<32|uint64(next)) {
		return nil, m, nil
	}
	return &b.contexts[number], m, segment
}

// takeLocked returns a call for the next message, which is at the head of q, or nil if there is none.
func (b *batch) takeLocked(q *queue) *entry {
	if b.contexts == nil {
		q.closeBatchLocked(b)
		if b.contexts = b.few[:]; b.count > len(b.few) {
			b.contexts = make([]MessageContext, b.count)
			b.binding.claimLocked() // watches the queue, because the later messages wait
		}
	}
	b.yields.Store(false)
	ctx, m, segment := b.claim(nil)
	if ctx == nil {
		return nil
	}
	x := &messageCall{ctx: ctx, batch: b}
	x.init(b.binding, m)
	x.message, x.memory.Caller, x.memory.From = x, b.caller, b.from
	if x.Running.e.IsObserved() {
		x.began = b.binding.e.uptime()
	}
	x.show(ctx, segment)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.running++
	return &x.entry
}

// left is called when b has left the queue. Messages that have called Go may still run.
func (b *batch) left() {
	b.mu.Lock()
	b.isQueued = false
	running := b.running
	b.mu.Unlock()
	b.finish(b.count-int(b.reclaimed)-running, running == 0)
}

// reclaim frees the mailbox slots of the local messages that have run while their batch is still queued, and reports
// whether there were any. Otherwise slots are freed only at the end of a batch, which is cheaper.
func (q *queue) reclaim() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.head == nil {
		return false
	}
	b, isBatch := q.head.work.(*batch)
	if !isBatch {
		return false
	}
	b.mu.Lock()
	n := int32(b.cursor.Load()>>32) - int32(b.running) - b.reclaimed
	b.mu.Unlock()
	if _, isLocal := b.source.(*localBatch); !isLocal || n <= 0 {
		return false
	}
	b.reclaimed += n
	b.source.finished(int(n), false)
	return true
}

// ended is called when a call of takeLocked has ended.
func (b *batch) ended() {
	b.mu.Lock()
	b.running--
	isQueued, running := b.isQueued, b.running
	b.mu.Unlock()
	if !isQueued {
		b.finish(1, running == 0)
	}
}

// finish reports n messages to the source. After the last one, it releases what begin has taken.
func (b *batch) finish(n int, isLast bool) {
	b.source.finished(n, isLast)
	if !isLast {
		return
	}
	if a, isActor := b.binding.runner.(hosted); isActor {
		a.host().Streamed()
	}
	b.binding.unuse()
}

// begin makes b an entry for an object, and keeps the object alive until b is over. It reports false if the object is closed.
func (b *batch) begin(to *binding, source batchSource) bool {
	if !to.tryUse() {
		return false
	}
	if a, isActor := to.runner.(hosted); isActor {
		a.host().Stream()
	}
	b.entry, b.source, b.caller, b.isQueued = entry{binding: to, work: b}, source, oneWayStream.caller.Load(), true
	return true
}

// A messageCall runs consecutive messages of one method from a batch. Most such methods never look at their context, and
// then the next message reuses the call, which saves most of the cost.
type messageCall struct {
	direct
	batch *batch
	ctx   *MessageContext // of the current message
	view  wire.View
}

func (x *messageCall) show(ctx *MessageContext, segment []byte) {
	x.ctx, ctx.call = ctx, x
	_, err := x.view.Show(segment)
	x.params = Table{Err: err}
}

// Repeat calls run, the method of m. If m is a one-way message of a batch, it goes on with the next ones where it can.
func (m *Incoming) Repeat(run func(context.Context, *server.Call) error) error {
	d := m.direct()
	if d == nil || d.message == nil || m.began != 0 {
		return run(m, nil)
	}
	x, q, instance := d.message, &m.binding.queue, m.instance.Load()
	for {
		if err := run(x.ctx, nil); err != nil || m.content != nil || !x.ctx.state.CompareAndSwap(unused, detached) {
			return err
		}
		if x.batch.yields.Load() || m.wentOn.Load() || instance != nil && instance.IsDown() || m.Running.Err() != nil {
			return nil
		}
		ctx, _, segment := x.batch.claim(&m.call.Method)
		if ctx == nil {
			return nil
		}
		q.begun.Add(1)
		x.show(ctx, segment)
	}
}

// conclude reports the end of the call's last message.
func (x *messageCall) conclude() {
	if x.End(); x.content != nil {
		x.content.Release()
	}
	if x.err != nil {
		x.batch.source.failed(x.call.Method, x.err)
	}
	x.batch.ended()
}

// A MessageContext is the context of one message of a messageCall. Its first use ties the call to this message.
type MessageContext struct {
	call  *messageCall
	state atomic.Int32
}

// The states of a MessageContext.
const (
	unused   int32 = iota
	tied           // The method has used its context, so the call runs no further message.
	detached       // The method has returned without that. The call may run later messages.
)

// Params returns the call, for reading the parameters while the method runs. That is no use of the context.
func (c *MessageContext) Params() *Incoming { return &c.call.Incoming }

// context returns the context that c stands for.
func (c *MessageContext) context() *Incoming {
	if c.state.CompareAndSwap(unused, tied) || c.state.Load() == tied {
		return &c.call.Incoming
	}
	// A goroutine has kept the context beyond the method. It gets that of a call which has returned.
	x, d := c.call, new(direct)
	d.init(x.binding, x.call.Method)
	d.memory.Caller, d.memory.From, d.isEnded = x.memory.Caller, x.memory.From, true
	d.instance.Store(x.instance.Load())
	d.wentOn.Store(true)
	return &d.Incoming
}

func (c *MessageContext) Deadline() (deadline time.Time, ok bool) { return c.call.Deadline() }
func (c *MessageContext) Done() <-chan struct{}                   { return c.context().Done() }

func (c *MessageContext) Err() error {
	if c.state.Load() == detached {
		return context.Canceled
	}
	return c.call.Running.Err()
}

func (c *MessageContext) Value(key any) any {
	if isCallOption(key) { // So a method can send one-way messages without tying its call.
		return nil
	}
	return c.context().Value(key)
}
