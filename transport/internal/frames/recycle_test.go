package frames

import (
	"bytes"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/inframe"
	"github.com/vatwork/vatwork/transport/internal/frames/frametest"
)

// A new message uses the memory of a recycled one, and has none of its contents.
func TestRecycle(t *testing.T) {
	var stream bytes.Buffer
	texts := []string{"a longer text that goes first", "short", "", "another"}
	for _, size := range []int{1 << 10, 3 * bodyChunk, 2 * bodyChunk} {
		texts = append(texts, strings.Repeat("x", size), "short again")
	}
	for _, text := range texts {
		msg, seg := capnp.NewSingleSegmentMessage(nil)
		root, err := capnp.NewRootStruct(seg, capnp.ObjectSize{PointerCount: 1})
		if err == nil {
			err = root.SetText(0, text)
		}
		b, err2 := msg.Marshal()
		if err != nil || err2 != nil {
			t.Fatal(err, err2)
		}
		stream.Write(b)
	}
	r := NewReader(&stream, usualLimits)
	for _, want := range texts {
		msg, err := r.Next()
		if err != nil {
			t.Fatal(err)
		}
		root, err := msg.Root()
		if err != nil {
			t.Fatal(err)
		}
		p, err := root.Struct().Ptr(0)
		if got := p.Text(); err != nil || got != want {
			t.Errorf("read %.50q, %v, want %.50q", got, err, want)
		}
		if !inframe.Recycle(msg) {
			t.Errorf("a message with %d bytes was not taken back", len(want))
		}
	}
	other, _ := capnp.NewSingleSegmentMessage(nil)
	if inframe.Recycle(other) {
		t.Error("a message that was never read was taken")
	}
}

// Large messages use the memory of earlier ones.
func TestLargeFramesReuseMemory(t *testing.T) {
	if frametest.Racing {
		t.Skip("with the race detector, pools drop some of what they are given")
	}
	const frames, size = 100, 64 << 10
	one := numbered(1, size)
	r := NewReader(bytes.NewReader(bytes.Repeat(one, frames)), usualLimits)
	if got := allocated(func() {
		for range frames {
			inframe.Recycle(must(r.Next()))
		}
	}); got > frames*size/4 {
		t.Errorf("reading %d frames allocated %d bytes", frames, got)
	}
}

// A kept body pins little else and is never reused. The first one is from the pool, which rounds sizes up, so it can't be kept.
func TestKeepBody(t *testing.T) {
	const size = 1 << 20
	r := NewReader(bytes.NewReader(bytes.Repeat(numbered(1, size+64), 4)), usualLimits)
	keep := func(msg *capnp.Message, n int) bool { return msg.Arena.(*inframe.Frame).KeepBody(n) }
	body := func(msg *capnp.Message) []byte { return must(msg.Segment(0)).Data() }
	if keep(must(r.Next()), size) {
		t.Error("a body with a fifth of unused memory was kept")
	}
	msg := must(r.Next())
	if keep(msg, size/2) {
		t.Error("half of a body was kept")
	}
	if !keep(msg, size) || keep(msg, size) {
		t.Fatal("the second body must be kept exactly once")
	}
	kept := body(msg)
	want := bytes.Clone(kept)
	inframe.Recycle(msg)
	for range 2 {
		msg = must(r.Next())
		clear(body(msg))
		inframe.Recycle(msg)
	}
	if !bytes.Equal(kept, want) {
		t.Error("a kept body has changed")
	}
}
