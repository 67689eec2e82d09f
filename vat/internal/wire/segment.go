package wire

import (
	"slices"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// Segment returns the bytes of content that was made here. They are valid until it changes or is released.
func (c *Content) Segment() []byte { return c.Arena.Segment(0).Data() }

// Truncate keeps only the first bytes of content that was made here, so that it can be written again. It reports false
// if the content has memory that Release should return to its pool.
func (c *Content) Truncate(bytes int) bool {
	a := arenaOf(c)
	if a.memory != nil {
		return false
	}
	a.ReadOnlySingleSegment.Release()
	a.ReplaceData(a.small[:bytes])
	return true
}

// CopySegment returns content with a copy of what Content.Segment has returned.
func CopySegment(segment []byte) *Content {
	a := newArena(len(segment))
	body, _ := a.extend(int64(len(segment) - word)) // newArena has made room.
	copy(body, segment[word:])
	copy(a.Segment(0).Data(), segment[:word])
	a.root = rootStruct{} // The segment may be too short for it.
	return (*Content)(&a.msg)
}

// Clone returns a copy of c with its marks, or nil if c can't be read. The caller should release it.
func (c *Content) Clone() *Content {
	var segment []byte
	if arenaOf(c) != nil {
		segment = c.Segment()
	} else if flat, err := c.Flat(); err == nil {
		segment = flat
	} else {
		return nil
	}
	clone := CopySegment(segment)
	clone.copyMarks(c)
	return clone
}

func (c *Content) copyMarks(from *Content) {
	if a, isMarked := from.Arena.(*markedArena); isMarked {
		*c.EditMarks() = slices.Clone(a.marks)
		c.NoteDropped(a.dropped)
	}
}

// Overwrite makes c, which has only a root struct of the same size, a copy of from, with its marks. Both were made here.
func (c *Content) Overwrite(from *Content) error {
	segment := from.Segment()
	if _, err := arenaOf(c).extend(int64(len(segment) - len(c.Segment()))); err != nil {
		return err
	}
	copy(c.Segment(), segment)
	c.copyMarks(from)
	return nil
}

const unlimited = 1<<64 - 1

// A View reads one single-segment message after the other, in place. The zero value is ready for use.
type View struct {
	arena capnp.ReadOnlySingleSegment
	msg   capnp.Message
	root  capnp.Struct
	shape pointer // the root pointer, if it leads straight to root; otherwise 0
	size  int
}

// Show makes v read segment, which has at least one word. If it is from a peer and hasn't been measured, it may have at most
// maxDepth levels, and viewLimit applies, unless it is a large one that costs no more to read than its size.
func (v *View) Show(segment []byte, isUnmeasured bool, maxDepth int) error {
	v.Release()
	v.arena.ReplaceData(segment)
	p := pointerAt(segment, 0)
	isInPlace := p != 0 && p == v.shape && len(segment) == v.size // root is still valid.
	if isInPlace && p.pointers() == 0 {
		return nil
	}
	v.msg.ResetReadLimit(unlimited)
	if !isInPlace {
		v.shape, v.size = 0, len(segment)
		v.msg.Arena, v.msg.DepthLimit = &v.arena, measuredLimit
		root, err := v.msg.Root()
		v.root = root.Struct()
		if err != nil {
			return err
		}
		if p.isStruct() {
			v.shape = p
		}
	}
	if !isUnmeasured || len(segment) > rpc.MaxSmallBytes && (*Content)(&v.msg).isTree(maxDepth) { // as in Content.admit
		return nil
	}
	v.msg.ResetReadLimit(viewLimit)
	return (*Content)(&v.msg).CheckDepth(maxDepth)
}

// viewLimit is how many bytes may be read through the pointers of an unmeasured message in a View.
const viewLimit = 1 << 20

// Root returns the root of the latest message.
func (v *View) Root() capnp.Struct { return v.root }

// Release ends the use of the latest message, and releases the clients in its capability table.
func (v *View) Release() {
	releaseClients(&v.msg)
	v.arena.Release()
}

// releaseClients empties the capability table of msg, which only code of capnpc-go fills.
func releaseClients(msg *capnp.Message) {
	if caps := msg.CapTable(); caps.Len() > 0 {
		caps.Reset()
	}
}
