package engine

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/streams"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A stream item can outlast its turn: in a pool, after Go, and in a tail call. This file keeps the call after the stream from beginning
// before such items have ended. That call steps out of the queue, so the object goes on serving other callers. The later calls of the
// same reference step out behind it, and all return to the front of the queue together.

// heldStreams has the streams of one object with such items.
type heldStreams struct {
	mu        sync.Mutex
	byID      map[uint32]*heldStream
	hasPassed bool                           // One of them may have isPassed.
	ranOn     streams.Recent[*host.Instance] // that has the effects of a stream's items only in its memory
}

type heldStream struct {
	items    map[*Incoming]struct{}
	tails    map[*session.Response]struct{} // of the items that have ended in a tail call
	waiting  []*Incoming                    // detached from the mailbox, oldest first; some may have been dropped
	isPassed bool                           // Another caller has got the reference, and must not overtake the items.
}

func (s *heldStream) hasItems() bool { return len(s.items)+len(s.tails) > 0 }

func (b *binding) needStreams() *heldStreams {
	if b.streams.Load() == nil {
		b.streams.CompareAndSwap(nil, &heldStreams{byID: map[uint32]*heldStream{}})
	}
	return b.streams.Load()
}

// changeStream calls f with the record of a stream, under the lock. It then lets the waiting calls go on, if they may.
func (b *binding) changeStream(item *rpc.CallContext, f func(*heldStream)) {
	all := b.needStreams()
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.byID[item.Stream]
	if s == nil {
		s = &heldStream{items: map[*Incoming]struct{}{}, tails: map[*session.Response]struct{}{}}
		all.byID[item.Stream] = s
	}
	f(s)
	if len(s.waiting) == 0 {
		if !s.hasItems() {
			delete(all.byID, item.Stream)
		}
	} else if !s.hasItems() || b.e.Core.Streams().Failure(item) != nil {
		b.DoNext(func() { b.resume(item) }) // Outside of a turn, a later call could be about to begin.
	}
}

// resume returns the waiting calls of a stream to the queue, in the object's turn.
func (b *binding) resume(item *rpc.CallContext) {
	b.changeStream(item, func(s *heldStream) {
		for _, m := range slices.Backward(s.waiting) {
			b.box.Requeue(&m.entry)
		}
		s.waiting = nil
	})
}

// detachItem is called before m gives up the turn of its object. It does nothing unless m is a stream item.
func (m *Incoming) detachItem() {
	if !m.call.Caller.IsItem() {
		return
	}
	m.binding.changeStream(m.call.Caller, func(s *heldStream) {
		if !m.binding.box.IsDone(&m.entry) { // Another goroutine can call GoOn just as the method returns.
			s.items[m] = struct{}{}
		}
	})
}

// endItem undoes detachItem, once a failure of m is recorded.
func (m *Incoming) endItem() {
	if m.call.Caller.IsItem() {
		m.binding.changeStream(m.call.Caller, func(s *heldStream) { delete(s.items, m) })
	}
}

// holdForTail is detachItem for an item that is about to end in a tail call. The result must be called with the item's call, in
// the turn that sends the tail call. It is nil if m is no item.
func (m *Incoming) holdForTail() (sent func(*session.Call)) {
	b, item := m.binding, m.call.Caller
	if !item.IsItem() {
		return nil
	}
	results := m.call.Results
	if p := m.single(); p != nil {
		b.e.Loop.Run(func() { p.Inflate(); results = p.call.Results })
	}
	b.changeStream(item, func(s *heldStream) { s.tails[results] = struct{}{} })
	ended := func() { b.changeStream(item, func(s *heldStream) { delete(s.tails, results) }) }
	return func(call *session.Call) {
		if call.IsOpenItem() {
			(&session.OpenItems{Ended: ended}).Add(call)
		} else {
			ended()
		}
	}
}

// waitsForItems is called when m has the turn of its object. It reports whether m has stepped out of the queue.
func (m *Incoming) waitsForItems() bool {
	b, caller := m.binding, m.call.Caller
	all := b.streams.Load()
	if m.job.Load() != nil {
		return false
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.byID[caller.OrderedBy()]
	if m.call.Method == rpc.Barrier && isOneWay(m.call) {
		if s != nil {
			s.isPassed, all.hasPassed = true, true
		}
		return false
	}
	if d := m.direct(); all.hasPassed && s == nil && !caller.IsItem() && (d == nil || d.callback == nil) {
		b.failOvertakenLocked(all)
	}
	if s == nil || b.e.Core.Streams().Failure(caller) != nil {
		return false
	}
	isDropped := func(m *Incoming) bool { return m.stage.load() == dropped }
	if len(s.waiting) == cap(s.waiting) || len(s.waiting) > 0 && isDropped(s.waiting[0]) {
		s.waiting = slices.DeleteFunc(s.waiting, isDropped)
	}
	_, isOwnTail := s.tails[m.call.Results] // An item has passed itself on to the same object.
	if isOwnTail || len(s.waiting) == 0 && (caller.IsItem() || !s.hasItems()) {
		return false
	}
	if d := m.direct(); d != nil && d.message != nil {
		d.message.tie()
	}
	b.box.Detach(&m.entry)
	s.waiting = append(s.waiting, m)
	return true
}

var errOvertaken = errors.New("the reference was passed on, and its object was called, while items that had called Go or Tail were still running: " +
	"call WaitStreaming before passing it on")

// failOvertakenLocked is called before a call begins that may be a recipient's. Items get the error when they return: see run.
func (b *binding) failOvertakenLocked(all *heldStreams) {
	all.hasPassed = false
	for id, s := range all.byID {
		isOpen := len(s.tails) > 0
		for item := range s.items {
			isOpen = isOpen || item.wentOn.Load() && !item.binding.box.IsDone(&item.entry)
		}
		if s.isPassed && isOpen {
			b.e.Core.Streams().Fail(&rpc.CallContext{Stream: id, IsStreaming: true}, errOvertaken)
			b.e.Loop.Post(turns.Func(func() {
				all.mu.Lock()
				tails := slices.Collect(maps.Keys(s.tails))
				all.mu.Unlock()
				for _, results := range tails {
					results.Fail(errOvertaken)
				}
			}))
		}
	}
}

// runInStream runs a call that belongs to a stream or follows one, unless another instance has run the earlier items.
func (a actor) runInStream(ctx context.Context, m *Incoming) error {
	d := m.direct()
	continues := m.call.Caller.Continues() || d != nil && d.message != nil && d.message.use.frame.index > 0
	all, id := m.binding.needStreams(), m.call.Caller.OrderedBy()
	all.mu.Lock()
	if !continues {
		all.ranOn.Set(id, nil)
	}
	earlier := all.ranOn.Get(id)
	all.mu.Unlock()
	if earlier != nil && (earlier.IsDown() || earlier.Err() != nil) {
		return streams.ErrRestarted
	}
	err := a.Call(ctx, idsOf(m.call))
	if err == nil && earlier != nil && earlier != m.instance.Load() {
		return streams.ErrRestarted
	} else if err == nil && a.Dormant() == nil {
		m.noteInstance()
	}
	return err
}

// noteInstance records the instance that has run m, if m is an item.
func (m *Incoming) noteInstance() {
	if all := m.binding.streams.Load(); m.call.Caller.IsItem() && all != nil {
		all.mu.Lock()
		defer all.mu.Unlock()
		all.ranOn.Set(m.call.Caller.Stream, cmp.Or(all.ranOn.Get(m.call.Caller.Stream), m.instance.Load()))
	}
}

// NoteUnstored says that the method of a durable object has returned without a write. If m is an item, its results tell the relays
// on its route, which outlive the activation.
func (m *Incoming) NoteUnstored() {
	if !m.call.Caller.IsItem() {
		return
	}
	m.noteInstance()
	if d := m.direct(); d != nil && d.message != nil && d.message.use.batch != nil {
		d.message.use.batch.isUnstored.Store(true)
	} else if m.content == nil {
		m.content = unstoredResults()
	}
}

func unstoredResults() *wire.Content {
	content, results, _ := wire.NewContent(capnp.ObjectSize{DataSize: 8}) // It is too small to fail.
	vatnet.Batch_deliver_Results(results).SetIsUnstored(true)
	return content
}

// IsUnstored reports whether results, which may be nil, are those of NoteUnstored.
func IsUnstored(results rpc.Content) bool {
	var root capnp.Struct
	content, _ := results.(*wire.Content)
	return content != nil && content.ReadRoot(&root) == nil && vatnet.Batch_deliver_Results(root).IsUnstored()
}
