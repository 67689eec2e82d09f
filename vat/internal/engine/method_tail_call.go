package engine

import (
	"bytes"
	"errors"
	"slices"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/goroutine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/streams"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A tail call leaves when its method has returned nil. The method never sees the real results: it gets placeholders, and must return
// exactly those. That shows that it hasn't changed, converted or omitted anything, and that both methods have the same results.
// Placeholders can't show what a method would do with some elements of a list, or with one value because of another. So a
// call with such results is awaited.

// A Shape describes results that have at most one value besides their references. The zero value stands for all other results.
type Shape struct {
	Kind ShapeKind
	N    uint8 // the bytes of a number, or the index of a pointer
}

// A ShapeKind is the type of the value in a Shape.
type ShapeKind uint8

const (
	NoValue ShapeKind = iota + 1
	Number
	Text
	Data
)

const (
	placeholderByte = 0x5a
	placeholderText = "(the result of a tail call, which only its method's caller gets)"
)

// SetShape must be called before c is sent.
func (c *Call) SetShape(s Shape) { c.shape = s }

// hasPlaceholders reports whether a method can check the results of c without having them. capnpc-go's code never sees them.
func (c *Call) hasPlaceholders() bool { return c.shape.Kind != 0 || c.raw != nil }

// number returns the data section of the placeholder.
func (s Shape) number() []byte {
	if s.Kind != Number {
		return nil
	}
	return bytes.Repeat([]byte{placeholderByte}, int(s.N))
}

// bytesAt returns the bytes that pointer i of the placeholder leads to, or nil.
func (s Shape) bytesAt(i uint16) []byte {
	switch {
	case i != uint16(s.N):
	case s.Kind == Text:
		return []byte(placeholderText + "\x00")
	case s.Kind == Data:
		return []byte(placeholderText)
	}
	return nil
}

// placeholder returns the results that the method gets, or nil if they have no value.
func (s Shape) placeholder() (*wire.Content, error) {
	if s.Kind <= NoValue {
		return nil, nil
	}
	content, root, err := wire.NewContentFor(capnp.ObjectSize{DataSize: 8, PointerCount: uint16(s.N) + 1}, len(placeholderText))
	if err != nil {
		return nil, err
	}
	for i, b := range s.number() {
		root.SetUint8(capnp.DataOffset(i), b)
	}
	if b := s.bytesAt(uint16(s.N)); b != nil {
		err = root.SetData(uint16(s.N), b)
	}
	return content, err
}

// A tailCall is a tail call whose method has yet to return.
type tailCall struct {
	next  *session.Call
	to    *Ref
	link  *streams.Link
	shape Shape
	refs  []pipelined
	held  graph.Destination // of to; belongs to the loop

	isOvertaken bool // The method has made a later call on to.
}

// hold keeps the target and the parameters of c alive, even if the method releases them.
func (t *tailCall) hold(c *Call) {
	c.e.Loop.Do(turns.Func(func() { t.next.Caps, t.held = SentCall{c}.caps(), t.to.destination().Hold() }))
}

var errTailResults = errors.New("the method has not returned the results of its tail call unchanged, or they have other types than its own: " +
	"make the call without vat.Tail")

var errTailOvertaken = errors.New("the method has called the object of its tail call again, and that call would have run first: " +
	"make the call without vat.Tail")

// markTailTarget is called when r gets a tail call.
func (r *Ref) markTailTarget() {
	if r.state.Load()&hadTailCall == 0 {
		r.state.Or(hadTailCall)
	}
	if s := r.source; s != nil && !s.hadTailCall.Load() {
		s.hadTailCall.Store(true)
	}
}

// noteOvertaking makes the current method fail if it has a pending tail call on r, because the call that is being sent, such as a
// deferred one, would run first. r may be null.
func (r *Ref) noteOvertaking() {
	if r == nil || r.state.Load()&hadTailCall == 0 && (r.source == nil || !r.source.hadTailCall.Load()) {
		return
	}
	if m := runningOn.Own(goroutine.Current()); m != nil && m.ending == tailCalled {
		if t := m.epilogue.Load().tail; t != nil && (t.to == r || r.source != nil && t.to.source == r.source) {
			t.isOvertaken = true
		}
	}
}

// check returns an error if t must not be sent, although its method m has returned nil.
func (t *tailCall) check(m *Incoming) error {
	switch {
	case t.isOvertaken:
		return errTailOvertaken
	case !t.isReturnedBy(m):
		return errTailResults
	}
	return nil
}

// isReturnedBy reports whether the results of m are the placeholders of t.
func (t *tailCall) isReturnedBy(m *Incoming) bool {
	var root capnp.Struct
	if m.content != nil && m.content.ReadRoot(&root) != nil {
		return false
	}
	number := t.shape.number()
	for i := range max(int(root.Size().DataSize), len(number)) {
		if got := root.Uint8(capnp.DataOffset(i)); i < len(number) && got != number[i] || i >= len(number) && got != 0 {
			return false
		}
	}
	refs := 0
	for i := range max(root.Size().PointerCount, uint16(t.shape.N)+1) {
		p, err := root.Ptr(i)
		want := t.shape.bytesAt(i)
		switch {
		case err != nil:
			return false
		case want == nil && p.Interface().IsValid() && (m.results.hasClients || t.hasRef(i, m.results.At(p))):
			refs++
		case p.IsValid() != (want != nil) || !bytes.Equal(p.Data(), want):
			return false
		}
	}
	return refs == len(t.refs)
}

func (t *tailCall) hasRef(i uint16, r *Ref) bool {
	return slices.ContainsFunc(t.refs, func(p pipelined) bool { return p.ref == r && p.path == rpc.PathOf(i) })
}

// endInTail sends the tail call of m, which answers the caller. If the method has failed with err, it drops the call instead.
func (m *Incoming) endInTail(err error) {
	x := m.epilogue.Load()
	t := x.tail
	x.tail = nil // Otherwise the first method of a chain of tail calls would keep all others in memory.
	if err != nil {
		m.ending = plain
		m.e.Loop.Do(turns.Func(func() {
			graph.ReleaseAll(t.next.Caps)
			t.held.Release()
			m.e.AfterReleasing(t.next.Content.(*wire.Content).Release)
		}))
		return
	}
	transit, sentItem := t.to.beginTransit(unawaited), m.holdForTail()
	m.e.Loop.Do(&turns.Attempt{Try: func() {
		call, _ := m.loopCall()
		if sentItem != nil {
			sentItem(call)
		}
		call.EndIn(t.next, m.e.withholding(t.held, t.link))
		t.held.Release()
		t.to.endTransit(transit)
		if p := m.single(); p != nil {
			p.hasTailCalled = true
		} else {
			m.releaseObject()
		}
	}, GiveUp: func(err error) {
		call, _ := m.loopCall()
		call.Results.Fail(err)
	}})
	t.to.seal()
}
