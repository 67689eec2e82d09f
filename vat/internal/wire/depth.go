package wire

import (
	"cmp"
	"errors"
	"math"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// This file measures how deeply values are nested. Generated code, go-capnp's copying and our own walks all recurse, and a stack
// overflow ends the process. go-capnp's depth limit doesn't prevent that: List.Struct decrements a counter that may be 0 already.
// So each value is measured once, where it enters: from a peer, from a store, or from the program. After that, any code may recurse.
//
// Each pointer to a struct or a list is one level, including the root pointer. A value that contains itself exceeds every limit.

// MaxDepth caps transport.Limits.MaxDepth, and applies where that doesn't. A state of 1 MiB can't reach it, since a level takes a word.
const MaxDepth = 131_072 // pointer nesting depth of any value; beyond: encoding and decoding fail

// measuredLimit is go-capnp's depth limit for messages that were measured or made here. It counts a list of structs as two levels.
const measuredLimit = 2*MaxDepth + 1

// DepthLimit returns the limit for a setting of transport.Limits.MaxDepth.
func DepthLimit(setting uint) int {
	return int(min(cmp.Or(setting, transport.DefaultLimits().MaxDepth), MaxDepth))
}

// LiftDepthLimit lets go-capnp read msg to any depth that CheckDepth accepts. It affects only structs that are read from the root afterward.
func LiftDepthLimit(msg *capnp.Message) { msg.DepthLimit = measuredLimit }

// TooDeep returns the error for a value with more than limit levels.
func TooDeep(limit int) error { return errors.New(rpc.TooDeep(limit)) }

var errTraversal = errors.New(rpc.TooTangled)

// CheckDepth returns an error if c has more than limit levels. limit is at least 2.
func (c *Content) CheckDepth(limit int) error {
	if isFlat(c.Segment()) || c.isTree(limit) {
		return nil
	}
	return c.measure(limit)
}

// isFlat reports whether a first segment's root is a struct that points to nothing but texts, numbers and capabilities.
func isFlat(segment []byte) bool {
	root := pointerAt(segment, 0)
	at := (1 + int64(root.offset()) + int64(root.dataWords())) * word
	end := at + int64(root.pointers())*word
	if !root.isStruct() || at < 0 || end > int64(len(segment)) {
		return false
	}
	for ; at < end; at += word {
		p := pointerAt(segment, int(at))
		if p != 0 && p.kind() != capPointer && (p.kind() != listPointer || p.code() >= pointerList) {
			return false
		}
	}
	return true
}

// isTree reports whether c is what encoders write: readable, with few shared objects, and with at most limit levels.
func (c *Content) isTree(limit int) bool {
	left := allowance(maxShared * c.Size())
	root, ok := follow(c.Arena.Segment(0), 0)
	return ok && left.read(root, limit)
}

// measure is CheckDepth for content of any shape. It follows each pointer once, however many paths lead to it.
func (c *Content) measure(limit int) error {
	m := measurer{
		limit:   limit,
		heights: make([][]uint32, c.Arena.NumSegments()),
		left:    allowance(min(cmp.Or(c.TraverseLimit, transport.DefaultLimits().TraverseBytes), math.MaxInt64)),
	}
	m.left = max(m.left, allowance(maxShared*c.Size()))
	m.height(c.Arena.Segment(0), 0, limit)
	return m.err
}

// A measurer remembers how many levels lie behind each pointer.
type measurer struct {
	limit   int
	heights [][]uint32 // by segment and word: one more than the result of height, or 0
	left    allowance  // bounds the time that overlapping lists take
	err     error
}

// height returns the levels behind the pointer at seg[at], and sets m.err if they exceed room. An unreadable pointer has none.
func (m *measurer) height(seg *capnp.Segment, at, room int) int {
	if m.heights[seg.ID()] == nil {
		m.heights[seg.ID()] = make([]uint32, len(seg.Data())/word)
	}
	known := &m.heights[seg.ID()][at/word]
	if *known == 0 {
		levels := 0
		if o, ok := follow(seg, at); ok && o.pointer != 0 && o.kind() != capPointer {
			if levels = 1; room > 0 {
				levels += m.highestIn(o, room-1)
			}
		}
		*known = uint32(levels + 1)
	}
	if int(*known-1) > room && m.err == nil {
		m.err = TooDeep(m.limit)
	}
	return int(*known - 1)
}

// highestIn returns the greatest height of the pointers in o.
func (m *measurer) highestIn(o object, room int) (levels int) {
	first, n, _ := o.structs() // go-capnp also reads elements beyond the end of their list, if they are within the segment.
	if first.pointers() == 0 || int64(n)*int64(first.size) > int64(len(o.seg.Data())-first.at) {
		return 0
	}
	if m.left -= allowance(n * first.pointers() * word); m.left < 0 {
		m.err = errTraversal
	}
	for range n {
		for i := range first.pointers() {
			if m.err != nil {
				return 0
			}
			levels = max(levels, m.height(o.seg, first.fieldAt(i), room))
		}
		first.at += first.size
	}
	return levels
}

// CheckForeign returns an error if s has more than limit levels, or can't be read. It is for structs that the program has taken from
// go-capnp, whose place in their message is unknown. Structs of a vat's own messages pass at no cost.
func CheckForeign(s capnp.Struct, limit int) error {
	if !s.IsValid() || s.Message().DepthLimit == measuredLimit {
		return nil
	}
	w := foreignWalk{limit: limit}
	err := w.fields(s, 1)
	s.Message().Unread(capnp.Size(min(w.read, math.MaxUint32))) // The check doesn't count toward the traversal limit.
	return err
}

type foreignWalk struct {
	limit int
	read  int64 // bytes
}

// fields checks the pointers of s, which is at the given level.
func (w *foreignWalk) fields(s capnp.Struct, level int) error {
	for i := range s.Size().PointerCount {
		p, err := s.Ptr(i)
		l := p.List()
		switch {
		case err != nil:
			return err
		case !p.IsValid(), p.Interface().IsValid():
			continue
		case level == w.limit:
			return TooDeep(w.limit)
		}
		first, n := p.Struct(), 1
		if l.Len() > 0 {
			first, n = l.Struct(0), l.Len()
		}
		size := first.Size()
		w.read += int64(n) * (int64(size.DataSize) + int64(size.PointerCount)*word)
		for j := 0; j < n && size.PointerCount > 0; j++ {
			if j > 0 {
				first = l.Struct(j)
			}
			if err := w.fields(first, level+1); err != nil {
				return err
			}
		}
	}
	return nil
}
