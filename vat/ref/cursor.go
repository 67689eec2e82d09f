package ref

import (
	"strings"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A cursor is the current element of a long list of structs. Making a capnp.Struct and a Reader or Writer for each element takes
// longer than copying a small struct's fields. So all elements share one Reader or Writer, and only its cursor moves. Numbers, texts
// and data are found by their offset. Other fields need the element's capnp.Struct, which is made on first use.
//
// The whole list lies within seg. One goroutine uses a cursor, for one pass over the list.
type cursor struct {
	seg        *capnp.Segment
	data, size uint32     // the offset and length of the element's data section, in bytes
	at, step   wire.Place // the place of the element's pointers, and the distance to the next element's

	list    capnp.List
	index   int
	element capnp.Struct // list.Struct(made)
	made    int

	texts textBlock
}

// longList is the length from which a cursor or a textBlock saves more time than its allocation takes.
const longList = 8

// newCursor returns a cursor at the first element of l, whose place is first. It returns nil if l is short or first is unknown.
func newCursor(l *capnp.List, first, step wire.Place) *cursor {
	if first == 0 || l.Len() < longList {
		return nil
	}
	c := &cursor{seg: l.Segment(), at: first, step: step, list: *l, element: l.Struct(0)}
	c.size = uint32(c.element.Size().DataSize)
	c.data = uint32(first)*wordLength - c.size
	return c
}

func (c *cursor) next() {
	c.index++
	c.data += uint32(c.step) * wordLength
	c.at += c.step
}

// structOr returns the current element, or s if c is nil.
func (c *cursor) structOr(s *capnp.Struct) *capnp.Struct {
	if c == nil {
		return s
	}
	return c.current()
}

func (c *cursor) current() *capnp.Struct {
	if c.made != c.index {
		c.element, c.made = c.list.Struct(c.index), c.index
	}
	return &c.element
}

// placeOr returns the current element's place, or at if c is nil.
func (c *cursor) placeOr(at wire.Place) wire.Place {
	if c == nil {
		return at
	}
	return c.at
}

// field returns the n bytes at an offset in the current element's data section. at+n must not exceed c.size.
func (c *cursor) field(at, n uint32) []byte {
	start := uint(c.data + at)
	return c.seg.Data()[start : start+uint(n)]
}

// These are variables so that the compiler can't inline them. Inlining copies the capnp.Struct in memory, which takes longer than the call.
var getUint8, getUint16, getUint32, getUint64 = capnp.Struct.Uint8, capnp.Struct.Uint16, capnp.Struct.Uint32, capnp.Struct.Uint64

// uint8, uint16, uint32 and uint64 read a number from the current element, or from s if c is nil. A field beyond the data section is zero.
func (c *cursor) uint8(s capnp.Struct, at uint32) uint8 {
	if c != nil && at+1 <= c.size {
		return c.field(at, 1)[0]
	}
	return getUint8(s, capnp.DataOffset(at))
}

func (c *cursor) uint16(s capnp.Struct, at uint32) uint16 {
	if c != nil && at+2 <= c.size {
		return le.Uint16(c.field(at, 2))
	}
	return getUint16(s, capnp.DataOffset(at))
}

func (c *cursor) uint32(s capnp.Struct, at uint32) uint32 {
	if c != nil && at+4 <= c.size {
		return le.Uint32(c.field(at, 4))
	}
	return getUint32(s, capnp.DataOffset(at))
}

func (c *cursor) uint64(s capnp.Struct, at uint32) uint64 {
	if c != nil && at+8 <= c.size {
		return le.Uint64(c.field(at, 8))
	}
	return getUint64(s, capnp.DataOffset(at))
}

// A textBlock lets the short texts of a list share allocations. A string that the program keeps pins its whole block, so blocks are small.
type textBlock struct{ b strings.Builder }

const (
	textBlockSize = 128
	maxSharedText = textBlockSize / 4
)

// copy returns text as a string.
func (t *textBlock) copy(text []byte) string {
	if len(text) < 2 || len(text) > maxSharedText { // Go allocates nothing for shorter strings.
		return string(text)
	}
	if t.b.Cap()-t.b.Len() < len(text) {
		t.b.Reset()
		t.b.Grow(textBlockSize)
	}
	start := t.b.Len()
	t.b.Write(text)
	return t.b.String()[start:]
}
