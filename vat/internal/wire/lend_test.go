package wire

import (
	"bytes"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/syncutil/pool"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// newLarge returns a call whose parameters are size bytes of one value.
func newLarge(value byte, size int) (*rpc.Message, *Content) {
	content, params, err := NewContentFor(capnp.ObjectSize{PointerCount: 1}, size)
	check(err)
	check(params.SetData(0, bytes.Repeat([]byte{value}, size)))
	return &rpc.Message{Kind: rpc.Call, ID: 7, Payload: rpc.Payload{Content: content, Size: content.Size()}}, content
}

func newBuffer(size int) []byte { return make([]byte, 0, size) }

// wantLarge checks that frame has the call that newLarge has returned for value and size.
func wantLarge(t *testing.T, frame []byte, value byte, size int) {
	t.Helper()
	var m rpc.Message
	if err := codecOf('b').Decode(newFrame(t, frame), &m); err != nil {
		t.Fatal(err)
	}
	root := must(m.Payload.Content.(*Content).Message().Root())
	data := must(root.Struct().Ptr(0)).Data()
	if m.ID != 7 || len(data) != size || !bytes.Equal(data, bytes.Repeat([]byte{value}, size)) {
		t.Errorf("call %d with %d bytes, which may be others than %d", m.ID, len(data), value)
	}
}

// TestFrameOutlivesContent sends large content twice, as after a lost connection, and releases it while both frames wait for a peer that
// does not read.
func TestFrameOutlivesContent(t *testing.T) {
	const size = 100_000
	m, content := newLarge(1, size)
	first, owner, err := codecOf('a').Frame(m, newBuffer)
	check(err)
	second, other, err := codecOf('a').Frame(m, newBuffer)
	check(err)
	if owner == nil || other != nil {
		t.Fatalf("owners %v and %v, want one of the first frame only", owner, other)
	}
	content.Release()
	for value := range byte(20) { // These would get the memory if it was free.
		_, content := newLarge(2+value, size)
		defer content.Release()
	}
	wantLarge(t, first, 1, size)
	wantLarge(t, second, 1, size)
	owner.Written()
}

// TestContentOutlivesFrame sends content twice, and reads it after both frames were written.
func TestContentOutlivesFrame(t *testing.T) {
	const size = 100_000
	m, content := newLarge(1, size)
	for range 2 {
		frame, owner, err := codecOf('a').Frame(m, newBuffer)
		check(err)
		wantLarge(t, frame, 1, size)
		owner.Written()
		_, other := newLarge(2, size)
		defer other.Release()
	}
	root := must(content.Message().Root())
	if data := must(root.Struct().Ptr(0)).Data(); !bytes.Equal(data, bytes.Repeat([]byte{1}, size)) {
		t.Error("the content has changed")
	}
	content.Release()
}

// TestFrameHidesFormerUse looks for bytes of an earlier message in a frame.
func TestFrameHidesFormerUse(t *testing.T) {
	const size = 100_000
	for range 10 {
		used := pool.Bytes(frameRoom + size + 100)
		for i := range used {
			used[i] = 0xee
		}
		pool.Give(used)
		m, content := newLarge(1, size-3)
		frame, owner, err := codecOf('a').Frame(m, newBuffer)
		check(err)
		for _, old := range []byte{0xee, 0xdb} { // With the race detector, package pool overwrites it with 0xdb.
			if i := bytes.IndexByte(frame, old); i >= 0 {
				t.Fatalf("byte %d of %d is from an earlier message", i, len(frame))
			}
		}
		owner.Written()
		content.Release()
	}
}

// TestFrameWithoutRoom sends large content with so many capabilities that they do not fit before it.
func TestFrameWithoutRoom(t *testing.T) {
	const size = 100_000
	m, content := newLarge(1, size)
	defer content.Release()
	for id := range uint32(20) {
		m.Payload.Caps = append(m.Payload.Caps, rpc.Descriptor{Kind: rpc.SenderHosted, ID: id})
	}
	frame, owner, err := codecOf('a').Frame(m, newBuffer)
	if err != nil || owner != nil {
		t.Fatalf("owner %v, %v", owner, err)
	}
	wantLarge(t, frame, 1, size)
}

// TestFrameAsLongAsContent sends so many capabilities that a frame has the expected length before its content is added. The content must still arrive.
func TestFrameAsLongAsContent(t *testing.T) {
	caps := make([]rpc.Descriptor, 600)
	bare := must(codecOf('a').Append(nil, &rpc.Message{Kind: rpc.Call, Payload: rpc.Payload{Caps: caps}}))
	size := len(bare) - frameRoom - 2*word // The content also has a root and a struct.
	m, content := newLarge(1, size)
	defer content.Release()
	m.Payload.Caps = caps
	frame, _, err := codecOf('a').Frame(m, newBuffer)
	check(err)
	wantLarge(t, frame, 1, size)
}

// TestContentGrows writes more bytes than it has announced to NewContentFor.
func TestContentGrows(t *testing.T) {
	for _, announced := range []int{0, 100, 5000} {
		content, params, err := NewContentFor(capnp.ObjectSize{PointerCount: 1}, announced)
		check(err)
		texts := must(capnp.NewTextList(params.Segment(), 1000))
		for i := range texts.Len() {
			check(texts.Set(i, "a text of some bytes"))
		}
		check(params.SetPtr(0, texts.ToPtr()))
		for i := range texts.Len() {
			if got := must(texts.At(i)); got != "a text of some bytes" {
				t.Fatalf("%d bytes announced: text %d is %q", announced, i, got)
			}
		}
		content.Release()
	}
}
