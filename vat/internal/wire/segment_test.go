package wire

import (
	"bytes"
	"testing"

	"capnproto.org/go/capnp/v3"
)

// Each message in a View has its own bytes, read limit and bounds, even if it has the layout of the one before.
func TestViewOfSimilarMessages(t *testing.T) {
	const size = 1000
	var v View
	var segment []byte
	for i := range 2 * viewLimit / size {
		want := bytes.Repeat([]byte{byte(i)}, size)
		_, seg := capnp.NewSingleSegmentMessage(nil)
		check(must(capnp.NewRootStruct(seg, capnp.ObjectSize{PointerCount: 1})).SetData(0, want))
		segment = seg.Data()
		check(v.Show(segment, true, MaxDepth))
		got, err := v.Root().Ptr(0)
		if err != nil || !bytes.Equal(got.Data(), want) {
			t.Fatalf("message %d has the wrong data, or the error %v", i, err)
		}
	}
	for range 2 {
		if err := v.Show(segment[:word], true, MaxDepth); err == nil {
			t.Error("Show accepted a truncated message")
		}
	}
}
