package wire

import (
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// TestRereads reads parameters of a peer again and again. That works unless their pointers lead to much more data than
// the peer has sent.
func TestRereads(t *testing.T) {
	const bytes = 1000
	shared := func(fields uint16) func(capnp.Struct) {
		return func(s capnp.Struct) {
			check(s.SetData(0, make([]byte, bytes)))
			for i := range fields - 1 {
				check(s.SetPtr(i+1, must(s.Ptr(0)))) // go-capnp copies nothing within a message
			}
		}
	}
	for _, tt := range []struct {
		name  string
		write func(capnp.Struct)
		want  bool
	}{
		{"data", shared(1), true},
		{"data in three fields", shared(3), true},
		{"data in all fields", shared(100), false},
		{"nothing", func(capnp.Struct) {}, true},
		{"a list of texts", func(s capnp.Struct) {
			l := must(capnp.NewTextList(s.Segment(), 100))
			for i := range l.Len() {
				check(l.Set(i, "a text"))
			}
			check(s.SetPtr(0, l.ToPtr()))
		}, true},
		{"a list of structs", func(s capnp.Struct) {
			l := must(capnp.NewCompositeList(s.Segment(), capnp.ObjectSize{DataSize: 8, PointerCount: 1}, 100))
			for i := range l.Len() {
				check(l.Struct(i).SetText(0, "a text"))
			}
			check(s.SetPtr(0, l.ToPtr()))
		}, true},
		{"a million times nothing", func(s capnp.Struct) { check(s.SetPtr(0, capnp.NewVoidList(s.Segment(), 1e6).ToPtr())) }, false},
		{"a million empty structs", func(s capnp.Struct) {
			check(s.SetPtr(0, must(capnp.NewCompositeList(s.Segment(), capnp.ObjectSize{}, 1e6)).ToPtr()))
		}, false},
		{"a circle", func(s capnp.Struct) { check(s.SetPtr(0, s.ToPtr())) }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			content, params, err := NewContent(capnp.ObjectSize{PointerCount: 100})
			check(err)
			tt.write(params)
			c := codecOf('a')
			frame := newFrame(t, must(c.Append(nil, &rpc.Message{Kind: rpc.Call, Payload: rpc.Payload{Content: content}})))
			frame.ResetReadLimit(10 * bytes)
			var got rpc.Message
			check(c.Decode(frame, &got))
			msg := got.Payload.Content.(*Content).Message()
			isReadable := true
			for range 100 {
				root, err := msg.Root()
				for i := uint16(0); i < 100 && err == nil; i++ {
					_, err = root.Struct().Ptr(i)
				}
				isReadable = isReadable && err == nil
			}
			if isReadable != tt.want {
				t.Errorf("the parameters can be read again and again: %v, want %v", isReadable, tt.want)
			}
		})
	}
}

// TestFingerprint builds values with structs of two sizes. Only different values have different fingerprints.
func TestFingerprint(t *testing.T) {
	inList := func(n int, write func(capnp.Struct)) func(capnp.Struct) {
		return func(s capnp.Struct) {
			l := must(capnp.NewCompositeList(s.Segment(), s.Size(), int32(n)))
			write(l.Struct(n - 1))
			check(s.SetPtr(0, l.ToPtr()))
		}
	}
	nothing := func(capnp.Struct) {}
	text := func(i uint16, v string) func(capnp.Struct) { return func(s capnp.Struct) { check(s.SetNewText(i, v)) } }
	number := func(v uint64) func(capnp.Struct) { return func(s capnp.Struct) { s.SetUint64(0, v) } }
	data := func(n int) func(capnp.Struct) { return func(s capnp.Struct) { check(s.SetData(0, make([]byte, n))) } }
	seen := map[string]int{}
	for i, write := range []func(capnp.Struct){
		nothing, number(1), number(1 << 8), number(1 << 63), text(0, ""), text(0, "a"), text(1, "a"), text(0, "b"), data(2), data(3),
		inList(1, nothing), inList(2, nothing), inList(2, number(1)), inList(2, text(1, "a")), inList(2, inList(2, text(1, "a"))),
		func(s capnp.Struct) { check(s.SetPtr(0, must(capnp.NewStruct(s.Segment(), s.Size())).ToPtr())) },
	} {
		for j, size := range []capnp.ObjectSize{{DataSize: 8, PointerCount: 2}, {DataSize: 16, PointerCount: 3}} {
			content, root, err := NewContent(size)
			check(err)
			write(root)
			got := string(must(content.Fingerprint()))
			if other, isSeen := seen[got]; isSeen != (j > 0) || isSeen && other != i {
				t.Errorf("value %d with the size %v: seen before: %v, as value %d", i, size, isSeen, other)
			}
			seen[got] = i
		}
	}
	if i, isSeen := seen[string(must((*Content)(nil).Fingerprint()))]; i != 0 || !isSeen {
		t.Error("no content differs from a struct with only defaults")
	}
}

// TestDepthOfSharedObjects decodes calls whose depth a plain walk can't find in time, or would miss.
func TestDepthOfSharedObjects(t *testing.T) {
	const limit = 100
	two := capnp.ObjectSize{PointerCount: 2}
	doubling := func(s capnp.Struct, levels int) capnp.Struct { // 2^levels paths
		for range levels {
			next := must(capnp.NewStruct(s.Segment(), two))
			check(s.SetPtr(0, next.ToPtr()))
			check(s.SetPtr(1, next.ToPtr()))
			s = next
		}
		return s
	}
	for _, tt := range []struct {
		name      string
		write     func(capnp.Struct)
		isRefused bool
	}{
		{"at the limit", func(s capnp.Struct) { doubling(s, limit-1) }, false},
		{"beyond it", func(s capnp.Struct) { doubling(s, limit) }, true},
		{"only on the second path", func(s capnp.Struct) {
			doubling(s, 60)
			first := must(s.Ptr(0))
			longer := must(capnp.NewStruct(s.Segment(), two))
			check(s.SetPtr(1, longer.ToPtr()))
			check(doubling(longer, 50).SetPtr(0, first))
		}, true},
		{"behind an unreadable pointer", func(s capnp.Struct) {
			doubling(s, limit)
			pointer(1<<20|listPointer).writeAt(s.Segment().Data(), word)
		}, true},
		{"in a list that is longer than its pointer says", func(s capnp.Struct) {
			l := must(capnp.NewCompositeList(s.Segment(), two, 1))
			check(s.SetPtr(0, l.ToPtr()))
			check(l.Struct(0).SetPtr(0, l.ToPtr()))
			(pointerAt(s.Segment().Data(), word) & (1<<35 - 1)).writeAt(s.Segment().Data(), word)
		}, true},
	} {
		content, params, err := NewContent(two)
		check(err)
		tt.write(params)
		sent := rpc.Payload{Content: content, Caps: []rpc.Descriptor{{Kind: rpc.SenderHosted}}}
		frame := newFrame(t, must(codecOf('a').Append(nil, &rpc.Message{Kind: rpc.Call, Payload: sent})))
		frame.DepthLimit = limit
		var got rpc.Message
		check(codecOf('b').Decode(frame, &got))
		if p := got.Payload; p.IsUnread() != tt.isRefused || p.IsTangled || (p.Caps == nil) != tt.isRefused {
			t.Errorf("%s: got %+v, want it refused: %v", tt.name, p, tt.isRefused)
		}
	}
}

// TestForwardSharedObjects forwards parameters whose copy as a tree would be larger than their frame. No field may become null.
func TestForwardSharedObjects(t *testing.T) {
	const fields = 4
	forward := func(write func(capnp.Struct)) capnp.Struct {
		content, params, err := NewContent(capnp.ObjectSize{PointerCount: fields})
		check(err)
		write(params)
		m := rpc.Message{Kind: rpc.Call, Payload: rpc.Payload{Content: content}}
		for range 2 {
			sent := rpc.Message{Kind: rpc.Call, Payload: m.Payload}
			m = rpc.Message{}
			check(codecOf('b').Decode(newFrame(t, must(codecOf('a').Append(nil, &sent))), &m))
			if m.Payload.Size > sent.Payload.Size+content.Size()+frameRoom {
				t.Errorf("the frame has grown to %d bytes", m.Payload.Size)
			}
		}
		return must(m.Payload.Content.(*Content).Message().Root()).Struct()
	}
	text := strings.Repeat("shared", 200)

	got := forward(func(s capnp.Struct) {
		for range 40 { // 4^40 paths
			next := must(capnp.NewStruct(s.Segment(), s.Size()))
			for i := range uint16(fields) {
				check(s.SetPtr(i, next.ToPtr()))
			}
			s = next
		}
		check(s.SetText(0, text))
		check(s.SetPtr(fields-1, must(s.Ptr(0))))
	})
	for range 40 {
		got = must(got.Ptr(fields - 1)).Struct()
	}
	if last := must(got.Ptr(fields - 1)).Text(); last != text {
		t.Errorf("the last path leads to %.20q, want the shared text", last)
	}

	got = forward(func(s capnp.Struct) { // Lists that overlap can't be shared, and no encoder writes them.
		check(s.SetText(0, text))
		shorter := pointerAt(s.Segment().Data(), word) - 1<<35
		shorter.moved(-1).writeAt(s.Segment().Data(), 2*word)
	})
	if p, err := got.Ptr(1); err == nil && len(p.Data()) != len(text) {
		t.Errorf("an overlapping list arrives with %d bytes, want %d or an error", len(p.Data()), len(text))
	}
}
