package wire

import (
	"bytes"

	"capnproto.org/go/capnp/v3"
)

// This file marks the fields in content that its writer has passed on without knowing them. The writer couldn't redact them, so
// a guest must not get them. But the writer often can't tell who will: its call may wait in a promise, or go to a proxy. So the
// marks travel with the content, and the vat that is connected to the guest removes the fields.
//
// In the other direction, that vat marks the content as a guest's, because no program has validated the fields that it doesn't know.

// Marks are a list of steps, one in each word. They are followed from the last one, beginning at the root struct.
// A writer can therefore append the steps for a struct before it knows where the struct goes.
type Marks []byte

// The kinds of steps, in the two lowest bits. The next 30 bits are an index, and the upper half is a value.
const (
	clearBits    = iota // The value has the marked bits of the data's half word at the index.
	clearPointer        // The pointer at the index is marked.
	enter               // The value counts the steps before this one that are for the pointer or list element at the index.
	fromGuest           // This is the only step.
)

func (m *Marks) add(kind, index int, value uint32) {
	*m = le.AppendUint64(*m, uint64(kind)|uint64(index)<<2|uint64(value)<<32)
}

// AddBits marks bits in a data word of the current struct.
func (m *Marks) AddBits(word int, bits uint64) {
	for half := 2 * word; bits != 0; half, bits = half+1, bits>>32 {
		if uint32(bits) != 0 {
			m.add(clearBits, half, uint32(bits))
		}
	}
}

// AddPointer marks a pointer of the current struct.
func (m *Marks) AddPointer(i int) { m.add(clearPointer, i, 0) }

// Nest says that the marks from the byte at start on are for pointer i of the current struct, or for element i of the current list.
func (m *Marks) Nest(start, i int) {
	if len(*m) > start {
		m.add(enter, i, uint32((len(*m)-start)/word))
	}
}

// clear zeroes the marked fields of o. It skips steps that don't fit, and recurses no deeper than o is nested.
func (m Marks) clear(o object) {
	for len(m) >= word {
		step := le.Uint64(m[len(m)-word:])
		kind, index, value := step&3, int(uint32(step)>>2), uint32(step>>32)
		m = m[:len(m)-word]
		switch isStruct := o.pointer != 0 && o.isStruct(); {
		case kind == clearBits && isStruct && index < 2*o.dataWords():
			half := o.seg.Data()[o.at+4*index:]
			le.PutUint32(half, le.Uint32(half)&^value)
		case kind == clearPointer && isStruct && index < o.pointers():
			pointer(0).writeAt(o.seg.Data(), o.fieldAt(index))
		case kind == enter:
			rest := len(m) - word*int(min(uint64(value), uint64(len(m)/word)))
			if inner, ok := o.child(index); ok {
				m[rest:].clear(inner)
			}
			m = m[:rest]
		}
	}
}

// child returns what pointer i of a struct leads to, or element i of a list.
func (o object) child(i int) (object, bool) {
	if o.kind() != listPointer {
		to, ok := o.field(i)
		return to, ok && to.pointer != 0 && to.kind() != capPointer
	}
	element, n, ok := o.structs()
	if !ok || i >= n || element.size == 0 {
		return object{}, false
	}
	element.at += i * element.size
	return element, true
}

// Without returns a copy of c that has no trace of the marked fields. The caller should release it.
func (c *Content) Without(marks Marks) (*Content, error) {
	flat, err := c.Flat()
	if err != nil {
		return nil, err
	}
	cleared := new(bundledParams).read(flat, c)
	root, _ := follow(cleared.Arena.Segment(0), 0)
	marks.clear(root)
	if flat, err = cleared.Flat(); err != nil { // It leaves out the objects behind the cleared pointers.
		return nil, err
	}
	return CopySegment(flat), nil
}

// A markedArena wraps the arena of content that has marks. Other content then pays only for comparing a type.
type markedArena struct {
	capnp.Arena
	own     *arena // nil for a peer's content
	marks   Marks
	dropped error // see Content.Dropped
}

// Marks returns the marks of c, which are usually nil. c may be nil.
func (c *Content) Marks() Marks {
	if c != nil {
		if a, isMarked := c.Arena.(*markedArena); isMarked {
			return a.marks
		}
	}
	return nil
}

// MarkBytes implements rpc.MarkedContent.
func (c *Content) MarkBytes() int { return len(c.Marks()) }

func (c *Content) marked() *markedArena {
	a, isMarked := c.Arena.(*markedArena)
	if !isMarked {
		a = &markedArena{Arena: c.Arena, own: arenaOf(c)}
		c.Arena = a
	}
	return a
}

func (a *markedArena) made() *arena { return a.own }

// EditMarks returns the marks of c for its owner to change.
func (c *Content) EditMarks() *Marks { return &c.marked().marks }

// NoteDropped records why the writer of c has left out newer fields.
func (c *Content) NoteDropped(why error) { c.marked().dropped = why }

// Dropped returns the error of NoteDropped.
func (c *Content) Dropped() error { return c.marked().dropped }

var guestMarks = Marks(le.AppendUint64(nil, fromGuest))

// MarkAsGuests implements rpc.GuestContent. It replaces any other marks, because a guest's are not believed.
func (c *Content) MarkAsGuests() { *c.EditMarks() = guestMarks[:word:word] }

// IsGuests reports whether m says that a guest has written its content.
func (m Marks) IsGuests() bool { return len(m) == word && m[0] == fromGuest }

// HasFields reports whether m marks any fields.
func (m Marks) HasFields() bool { return len(m) > 0 && !m.IsGuests() }

// MarksOf returns the marks of s, or nil unless s is the root of its message.
func MarksOf(s capnp.Struct) Marks {
	if marks := (*Content)(s.Message()).Marks(); marks != nil && isRoot(s) {
		return marks
	}
	return nil
}

func isRoot(s capnp.Struct) bool {
	root, err := s.Message().Root()
	return err == nil && capnp.SamePtr(root, s.ToPtr())
}

// Copy is like to.CopyFrom, but also copies the marks if both structs are the parameters or results of calls.
func Copy(to, from capnp.Struct) error {
	if marks := MarksOf(from); marks != nil && arenaOf((*Content)(to.Message())) != nil && isRoot(to) {
		*(*Content)(to.Message()).EditMarks() = bytes.Clone(marks)
	}
	return to.CopyFrom(from)
}

// marksAt is the pointer of a Payload that has the marks.
const marksAt = 3

// readMarks gives c the marks in its Payload.
func (x *coder) readMarks(c *Content) {
	if x.payloadOf.pointers() > marksAt && x.HasMarks {
		if marks := x.bytes(x.payloadOf, marksAt, byteList); len(marks) > 0 {
			*c.EditMarks() = marks
		}
	}
}
