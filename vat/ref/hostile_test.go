package ref_test

import (
	"runtime"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/testutil/all"
	"github.com/vatwork/vatwork/vat/ref"
)

// message returns a message with a struct for x, written by set.
func message(t *testing.T, x ref.Struct, set func(capnp.Struct) error) []byte {
	t.Helper()
	msg, seg := capnp.NewSingleSegmentMessage(nil)
	s, err := capnp.NewRootStruct(seg, x.CapnpSize())
	if err == nil {
		err = set(s)
	}
	if err != nil {
		t.Fatal(err)
	}
	data, err := msg.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// TestExpansion reads small messages that claim to hold large values.
func TestExpansion(t *testing.T) {
	for _, c := range []struct {
		name string
		x    ref.Struct
		set  func(capnp.Struct) error
	}{
		{"empty structs", &all.Lists{}, func(s capnp.Struct) error {
			l, err := capnp.NewCompositeList(s.Segment(), capnp.ObjectSize{}, 1<<22)
			if err != nil {
				return err
			}
			return s.SetPtr(11, l.ToPtr())
		}},
		{"the same text", &all.Lists{}, func(s capnp.Struct) error {
			text, err := capnp.NewText(s.Segment(), strings.Repeat("x", 10_000))
			if err != nil {
				return err
			}
			l, err := capnp.NewPointerList(s.Segment(), 5000)
			for i := range 5000 {
				if err == nil {
					err = l.Set(i, text.ToPtr())
				}
			}
			if err != nil {
				return err
			}
			return s.SetPtr(9, l.ToPtr())
		}},
		{"lists in lists", &all.Lists{}, func(s capnp.Struct) error {
			l, err := capnp.NewCompositeList(s.Segment(), capnp.ObjectSize{}, 1<<22)
			if err != nil {
				return err
			}
			table, err := capnp.NewPointerList(s.Segment(), 1)
			if err != nil {
				return err
			}
			if err := table.Set(0, l.ToPtr()); err != nil {
				return err
			}
			return s.SetPtr(14, table.ToPtr())
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			data := message(t, c.x, c.set)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			err := ref.Unmarshal(data, c.x)
			runtime.ReadMemStats(&after)
			if err == nil || !strings.Contains(err.Error(), "exhaust memory") {
				t.Errorf("got error %v", err)
			}
			if used := after.TotalAlloc - before.TotalAlloc; used > 20<<20 {
				t.Errorf("%d bytes of a message took %d bytes of memory", len(data), used)
			}
		})
	}
}

// TestOtherTypes reads messages whose pointers do not match the schema.
func TestOtherTypes(t *testing.T) {
	for field, name := range map[uint16]string{0: "text", 1: "data", 2: "color", 3: "next"} {
		data := message(t, &all.Pointers{}, func(s capnp.Struct) error {
			if field < 2 {
				x, err := capnp.NewStruct(s.Segment(), capnp.ObjectSize{DataSize: 8})
				if err != nil {
					return err
				}
				return s.SetPtr(field, x.ToPtr())
			}
			return s.SetText(field, "a text")
		})
		if err := ref.Unmarshal(data, &all.Pointers{}); err == nil || !strings.Contains(err.Error(), "something else") {
			t.Errorf("%s: got error %v", name, err)
		}
	}
	for i := range new(all.Lists).CapnpSize().PointerCount {
		for _, make := range []func(*capnp.Segment) (capnp.Ptr, error){
			func(s *capnp.Segment) (capnp.Ptr, error) {
				l, err := capnp.NewBitList(s, 3)
				return capnp.List(l).ToPtr(), err
			},
			func(s *capnp.Segment) (capnp.Ptr, error) { l, err := capnp.NewUInt8List(s, 3); return l.ToPtr(), err },
			func(s *capnp.Segment) (capnp.Ptr, error) {
				l, err := capnp.NewTextList(s, 3)
				return capnp.List(l).ToPtr(), err
			},
			func(s *capnp.Segment) (capnp.Ptr, error) {
				l, err := capnp.NewStruct(s, capnp.ObjectSize{})
				return l.ToPtr(), err
			},
		} {
			data := message(t, &all.Lists{}, func(s capnp.Struct) error {
				p, err := make(s.Segment())
				if err != nil {
					return err
				}
				return s.SetPtr(i, p)
			})
			_ = ref.Unmarshal(data, &all.Lists{}) // Some of the pointers fit. None may cause a panic.
		}
	}
}

// FuzzUnmarshal reads arbitrary bytes.
func FuzzUnmarshal(f *testing.F) {
	for _, x := range []ref.Struct{&all.Square, &all.Words, &all.Something, &all.Lists{Table: [][]string{{"a"}}}} {
		data, err := ref.Marshal(x)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, x := range []ref.Struct{&all.Shape{}, &all.Lists{}, &all.Pairs{}, &all.Defaults{}, &all.Pointers{}} {
			if ref.Unmarshal(data, x) == nil {
				_, _ = ref.Marshal(x) // fails if x has an unknown member of a union
			}
		}
	})
}
