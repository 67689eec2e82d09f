package engine

//lint:file-ignore SA1019 These names are deprecated only for other modules.

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A Message is a small one-way message or stream item in a mailbox, and the context of its method. It takes a quarter of the
// memory of an Incoming, and borrows one for its turn. Most such methods never look at their context, and then the next
// message can borrow the same one.
type Message struct {
	entry    mailbox.Entry
	binding  *binding
	method   *capnp.Method
	batch    *peerBatch // nil for a local sender
	segment  []byte     // the parameters
	refs     [2]*Ref
	frame    *frame           // set before the state is borrowing
	instance *actors.Instance // that runs the method; may be nil
	state    atomic.Int32
	inline   [36]byte // memory for a short segment
}

// The states of a Message.
const (
	queued    int32 = iota
	borrowing       // The message has its turn.
	tied            // Somebody refers to its frame, which is never used again.
	finished        // The message was dropped, or has given its frame back.
)

// A frame is the Incoming that a Message borrows.
type frame struct {
	direct
	view     wire.View
	isUntied bool // Its message is finished, and nobody else refers to the frame.
}

var frames = sync.Pool{New: func() any { return new(frame) }}

func (x *Message) begin(segment []byte) {
	x.segment, x.entry = segment, mailbox.Entry{Work: x, Kind: mailbox.Message, Bytes: uint32(len(segment))}
}

// describe gives d all of x but its parameters.
func (x *Message) describe(d *direct) {
	d.init(x.binding, x.method)
	if d.memory.Caller = callctx.OneWayCaller; x.batch != nil {
		d.named, d.memory.Caller, d.memory.From = nil, x.batch.caller, x.batch.call.From
	}
}

// borrow returns the call for the turn of x, or nil if x was dropped.
func (x *Message) borrow() *Incoming {
	f := frames.Get().(*frame)
	x.describe(&f.direct)
	if !x.claim(f) {
		return nil
	}
	if e := x.binding.e; e.IsObserved() {
		f.began = e.Uptime()
	}
	f.show(x)
	return &f.Incoming
}

// claim begins the turn of x, unless x was dropped.
func (x *Message) claim(f *frame) bool {
	x.frame, f.message = f, x
	return x.state.CompareAndSwap(queued, borrowing)
}

// show makes the parameters of x those of the frame.
func (f *frame) show(x *Message) {
	_, err := f.view.Show(x.segment)
	if f.params = (Table{Err: err}); x.refs[1] != nil {
		f.params.Refs = x.refs[:]
	} else if x.refs[0] != nil {
		f.params.Refs = x.refs[:1]
	}
}

// Repeat calls run, the method of x. While the next entry is a message of the same method, and nothing has happened that the
// end of a turn would have to handle, it calls run for that one, too.
func (x *Message) Repeat(run func(context.Context, *server.Call) error) error {
	f, e := x.frame, x.binding.e
	isLike := func(work any) bool {
		next, ok := work.(*Message)
		return ok && next.method == x.method && next.batch == x.batch && next.binding == x.binding && (x.instance == nil || !x.instance.IsDown())
	}
	for n, isSlow := 1, true; ; n++ {
		if err := run(x, nil); err != nil || f.content != nil || f.began != 0 || f.wentOn.Load() || x.Err() != nil {
			return err
		}
		if f.isUntied = x.state.CompareAndSwap(borrowing, finished); !f.isUntied {
			return nil
		}
		entry := x.binding.box.NextIf(isLike)
		if entry == nil {
			return nil
		}
		next := entry.Work.(*Message)
		if next.instance = x.instance; !next.claim(f) {
			f.message = x
			return nil
		}
		f.params.ReleaseOthers()
		if x.refs, f.isUntied = [2]*Ref{}, false; x.batch != nil {
			x.batch.messageEnded(f.memory.Method, nil)
		}
		if isSlow || n%16 == 0 { // Reading the clock takes longer than the rest.
			now := e.stampAt(e.Uptime())
			isSlow = f.turnAt.Swap(now) != now
		}
		if x = next; x.instance != nil && x.instance.IsDown() { // binding.Interrupt may have missed x.
			x.Begins(x.instance)
		}
		f.show(x)
	}
}

// conclude reports the outcome of the method.
func (x *Message) conclude(m *Incoming) {
	if m.End(); m.content != nil {
		m.content.Release()
	}
	if x.refs[0] != nil {
		x.frame.view.Release() // Code of capnpc-go may have put clients there.
		clear(x.refs[:])
	}
	if x.batch != nil {
		x.batch.messageEnded(m.call.Method, m.err)
	} else if m.err != nil {
		x.binding.e.deadLetter(x.method, fault.OfCall(x.method, "", m.err))
	}
}

// giveBack lets a later message borrow the frame of x, unless somebody refers to it.
func (x *Message) giveBack() {
	if f := x.frame; f.isUntied || x.state.CompareAndSwap(borrowing, finished) {
		f.direct, f.isUntied = direct{}, false
		frames.Put(f)
	}
}

// tie returns the call of x for others to keep. It returns nil before the turn of x, and if x has given it back.
func (x *Message) tie() *Incoming {
	if x.state.CompareAndSwap(borrowing, tied) || x.state.Load() == tied {
		return &x.frame.Incoming
	}
	return nil
}

// Params returns the call, for reading the parameters while the method runs.
func (x *Message) Params() *Incoming { return &x.frame.Incoming }

// context returns the context that x stands for.
func (x *Message) context() *Incoming {
	if m := x.tie(); m != nil {
		return m
	}
	d := new(direct) // A goroutine has kept the context beyond the method. It gets that of a call which has returned.
	x.describe(d)
	d.isEnded = true
	d.instance.Store(x.instance)
	d.wentOn.Store(true)
	return &d.Incoming
}

// Begins implements actors.Beginner.
func (x *Message) Begins(on *actors.Instance) {
	x.instance = on
	x.frame.Begins(on)
}

func (x *Message) Deadline() (deadline time.Time, ok bool) {
	if x.batch != nil {
		deadline = x.batch.caller.Deadline
	}
	return deadline, !deadline.IsZero()
}

func (x *Message) Done() <-chan struct{} { return x.context().Done() }

func (x *Message) Err() error {
	if x.state.Load() != borrowing { // Whoever cancels a message ties it.
		return x.context().Err()
	}
	if deadline, ok := x.Deadline(); ok && !time.Now().Before(deadline) {
		return context.DeadlineExceeded
	}
	return nil
}

func (x *Message) Value(key any) any {
	if isCallOption(key) { // So a method can send messages without tying its call.
		return nil
	}
	if _, isScope := key.(actors.ScopeKey); isScope && x.instance != nil {
		return x.instance.Scope()
	}
	return x.context().Value(key)
}

var _ context.Context = (*Message)(nil)
