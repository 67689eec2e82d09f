package ref_test

import (
	"math"
	"slices"
	"strings"
	"testing"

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

// A list of Void takes no memory, so it can easily have more elements than a message can count.
func TestTooLongListIsRefused(t *testing.T) {
	for _, n := range []int{1 << 29, math.MaxInt&^(1<<29-1) | 5} {
		if _, err := ref.Marshal(&all.Lists{Voids: make([]struct{}, n)}); err == nil || !strings.Contains(err.Error(), "Cap'n Proto allows") {
			t.Errorf("%d elements: %v, want an error that names the limit", n, err)
		}
	}
}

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
