package ref_test

import (
	"math"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/testutil/all"
	"github.com/vatwork/vatwork/vat/ref"
)

// TestLongBoolList has more elements than go-capnp's accessors reach. JSON and pages use package types.
func TestLongBoolList(t *testing.T) {
	const n = 1<<22 + 11
	sent := all.Lists{Bools: make([]bool, n)}
	sent.Bools[3], sent.Bools[n-1] = true, true
	message, err := ref.Marshal(&sent)
	var got all.Lists
	if err != nil || ref.Unmarshal(message, &got) != nil || !slices.Equal(got.Bools, sent.Bools) {
		t.Fatalf("%d of %d elements have come back: %v", len(got.Bools), n, err)
	}
	boolean := types.Type{Kind: types.Bool, Bits: 1}
	var lists [2]capnp.List
	for i := range lists {
		_, segment := capnp.NewSingleSegmentMessage(nil)
		if lists[i], err = boolean.NewList(segment, n); err != nil || boolean.SetElementBits(lists[i], n-1-i, 1) != nil {
			t.Fatal(err)
		}
	}
	if boolean.ElementBits(lists[0], n-1) != 1 || boolean.ElementBits(lists[1], n-1) != 0 || types.Equal(lists[0].ToPtr(), lists[1].ToPtr()) {
		t.Error("package types confuses the last elements")
	}
}

// TestTooLongListIsRefused exceeds Cap'n Proto's maximum list length. It uses Void, whose elements take no memory.
func TestTooLongListIsRefused(t *testing.T) {
	for _, n := range []int{1 << 29, math.MaxInt&^(1<<29-1) | 5} {
		if _, err := ref.Marshal(&all.Lists{Voids: make([]struct{}, n)}); err == nil || !strings.Contains(err.Error(), "Cap'n Proto allows") {
			t.Errorf("%d elements: %v, want an error that names the limit", n, err)
		}
	}
}

// TestTooLongBytesAreRefused writes Text and Data whose length overflows 32 bits. Their memory is never touched.
func TestTooLongBytesAreRefused(t *testing.T) {
	if math.MaxInt == math.MaxInt32 {
		t.Skip("needs 64-bit lengths")
	}
	n := int64(1<<32 + 5)
	data := make([]byte, n)
	text := unsafe.String(&data[0], n)
	for name, write := range map[string]writeFunc{
		"Data":       func(w ref.Writer) { w.SetData(0, data) },
		"Text":       func(w ref.Writer) { w.SetText(0, text) },
		"List(Text)": func(w ref.Writer) { w.SetTexts(0, []string{text}) },
	} {
		if _, err := ref.Marshal(&write); err == nil || !strings.Contains(err.Error(), "Cap'n Proto allows") {
			t.Errorf("%s: %v, want an error that names the limit", name, err)
		}
	}
}

// writeFunc adapts a function to a Cap'n Proto struct with one pointer field.
type writeFunc func(ref.Writer)

func (*writeFunc) CapnpSize() capnp.ObjectSize { return capnp.ObjectSize{PointerCount: 1} }
func (*writeFunc) ReadCapnp(ref.Reader)        {}
func (f *writeFunc) WriteCapnp(w ref.Writer)   { (*f)(w) }

func TestBytesAfterMessageAreRefused(t *testing.T) {
	x := &all.Lists{Texts: []string{"a"}}
	plain, _ := ref.Marshal(x)
	packed, _ := ref.MarshalPacked(x)
	if ref.Unmarshal(plain, x) != nil || ref.UnmarshalPacked(packed, x) != nil {
		t.Fatal("the messages themselves are refused")
	}
	if ref.Unmarshal(append(plain, '\n'), x) == nil || ref.UnmarshalPacked(append(packed, packed...), x) == nil {
		t.Error("bytes after a message are ignored")
	}
}
