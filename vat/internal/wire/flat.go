package wire

import (
	"errors"

	"capnproto.org/go/capnp/v3"
)

// Flat returns c as a single segment with its objects in preorder, so that equal content has equal bytes however it was
// built or forwarded. c may be nil. (capnp.Canonicalize truncates some lists of structs.)
func (c *Content) Flat() ([]byte, error) {
	copied := copier{b: make([]byte, word)}
	if c == nil {
		return copied.b, nil
	}
	copied.room = maxShared * c.Size()
	root, ok := follow(c.Arena.Segment(0), 0)
	if left := allowance(copied.room + 1<<20); !ok || !left.read(root, maxDepth) { // copy would leave parts out.
		return nil, errors.New("the message is malformed, or nested too deeply")
	}
	if copied.room += 1 << 20; root.size > 0 {
		p := copied.copy(root, 0, maxDepth)
		p.writeAt(copied.b, 0)
	}
	return copied.b, nil
}

// FromFlat is the reverse of Flat. It returns nil for empty content. The caller must release the result.
func FromFlat(flat []byte) (*Content, error) {
	msg, _, err := capnp.NewMessage(capnp.SingleSegment(flat))
	if err != nil {
		return nil, err
	}
	root, err := msg.Root()
	if err != nil || !root.IsValid() {
		return nil, err
	}
	c, s, err := NewContentFor(root.Struct().Size(), len(flat))
	if err != nil {
		return nil, err
	}
	return c, s.CopyFrom(root.Struct())
}
