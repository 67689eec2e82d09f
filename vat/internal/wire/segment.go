package wire

import "capnproto.org/go/capnp/v3"

// Segment returns the bytes of content that was made here. They are valid until it changes or is released.
func (c *Content) Segment() []byte { return c.Arena.Segment(0).Data() }

// CopySegment returns content with a copy of what Content.Segment has returned.
func CopySegment(segment []byte) *Content {
	a := newArena(len(segment))
	body, _ := a.extend(int64(len(segment) - word)) // newArena has made room.
	copy(body, segment[word:])
	copy(a.Segment(0).Data(), segment[:word])
	a.msg.TraverseLimit, a.msg.DepthLimit = unlimited, 0
	_, _ = a.msg.Reset(a.self) // fails only without a segment
	return (*Content)(&a.msg)
}

const unlimited = 1<<64 - 1

// A View reads one single-segment message after the other, in place. The zero value is ready for use.
type View struct {
	arena capnp.ReadOnlySingleSegment
	msg   capnp.Message
	root  capnp.Struct
	shape pointer // the root pointer, if root has no pointers; otherwise 0
	size  int
}

// Show makes v read segment, which has at least one word and may come from a peer. It returns the root.
func (v *View) Show(segment []byte) (capnp.Struct, error) {
	v.arena.Release()
	p := pointerAt(segment, 0)
	if p != 0 && p == v.shape && len(segment) == v.size { // The struct is in the same place, and nothing else can be read.
		v.arena.ReplaceData(segment)
		return v.root, nil
	}
	v.msg.Release()
	v.arena.ReplaceData(segment)
	v.shape, v.size = 0, len(segment)
	v.msg.TraverseLimit = viewLimit
	if _, err := v.msg.Reset(&v.arena); err != nil {
		return capnp.Struct{}, err
	}
	root, err := v.msg.Root()
	if v.root = root.Struct(); err == nil && v.root.IsValid() && v.root.Size().PointerCount == 0 {
		v.shape = p
	}
	return v.root, err
}

// viewLimit is how many bytes may be read through the pointers of a message in a View. Such messages are small.
const viewLimit = 1 << 20

// Root returns the result of the latest Show.
func (v *View) Root() capnp.Struct { return v.root }

// Release releases the clients in the capability table of the latest message.
func (v *View) Release() {
	v.msg.Release()
	v.shape = 0
}
