package wire

import (
	"bytes"
	"testing"

	"capnproto.org/go/capnp/v3"
)

// TestSetData writes data into memory that was used before, which also has to grow. The message must be the one that go-capnp writes:
// old bytes in the padding would reach the peer.
func TestSetData(t *testing.T) {
	size := capnp.ObjectSize{PointerCount: 2}
	for _, n := range []int{5, leastLent - 1, leastLent, leastLent + 3, 100<<10 + 1} {
		c, s, err := NewContentFor(size, n)
		check(err)
		old := c.Arena.Segment(0).Data()
		old = old[len(old):cap(old)]
		copy(old, bytes.Repeat([]byte{0xff}, len(old)))

		_, seg := capnp.NewSingleSegmentMessage(nil)
		want := must(capnp.NewRootStruct(seg, size))
		for i := range uint16(2) {
			data := bytes.Repeat([]byte{byte(1 + i)}, n)
			check(SetData(s, i, data))
			check(want.SetData(i, data))
		}
		if !bytes.Equal(c.Arena.Segment(0).Data(), seg.Data()) {
			t.Errorf("with %d bytes, the message differs from that of go-capnp", n)
		}
		c.Release()
	}
}

// Content in a reused arena starts empty, and Struct agrees with go-capnp, whatever the arena held before.
func TestReusedRoot(t *testing.T) {
	checkStruct := func(c *Content) {
		t.Helper()
		var got capnp.Struct
		err := c.ReadRoot(&got)
		want, wantErr := c.Message().Root()
		if got != want.Struct() || (err == nil) != (wantErr == nil) {
			t.Fatalf("ReadRoot() gives %v, %v; want %v, %v", got, err, want.Struct(), wantErr)
		}
	}
	for _, size := range []capnp.ObjectSize{{}, {DataSize: 8}, {DataSize: 3}, {PointerCount: 1}, {DataSize: 4096, PointerCount: 2}} {
		_, want := capnp.NewSingleSegmentMessage(nil)
		must(capnp.NewRootStruct(want, size))
		for range 3 {
			c, _, err := NewContent(size)
			check(err)
			if !bytes.Equal(c.Segment(), want.Data()) {
				t.Fatalf("new content of size %v is %x, want %x", size, c.Segment(), want.Data())
			}
			checkStruct(c)
			copy(c.Segment()[word:], bytes.Repeat([]byte{0xff}, c.Size()))
			must(capnp.NewRootStruct(c.Arena.Segment(0), capnp.ObjectSize{DataSize: 16}))
			checkStruct(c)
			c.Release()
		}
		truncated := CopySegment(want.Data()[:word])
		checkStruct(truncated)
		truncated.Release()
	}
}
