package ref_test

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"unsafe"
	"weak"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/testutil/all"
	"github.com/vatwork/vatwork/internal/testutil/all/parts"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// A listOf is a struct with one list of structs, as vatgen writes it.
type listOf[T any, P interface {
	*T
	ref.Struct
}] []T

func (*listOf[T, P]) CapnpSize() capnp.ObjectSize { return capnp.ObjectSize{PointerCount: 1} }
func (x *listOf[T, P]) ReadCapnp(r ref.Reader)    { *x = ref.Structs[T, P](r, 0) }
func (x *listOf[T, P]) WriteCapnp(w ref.Writer)   { ref.SetStructs[T, P](w, 0, *x) }

// A reflected is the same struct, but is read and written by reflection, which has no cursor.
type reflected[T any] []T

func (*reflected[T]) CapnpSize() capnp.ObjectSize { return capnp.ObjectSize{PointerCount: 1} }
func (x *reflected[T]) ReadCapnp(r ref.Reader)    { *x = ref.Get[[]T](r, 0) }
func (x *reflected[T]) WriteCapnp(w ref.Writer)   { ref.Set(w, 0, []T(*x)) }

func generate[T any](n int, element func(i int) T) (list []T) {
	for i := range n {
		list = append(list, element(i))
	}
	return list
}

// convert encodes from, decodes that into to, and returns the message.
func convert(t *testing.T, from, to ref.Struct) []byte {
	t.Helper()
	data, err := ref.Marshal(from)
	if err == nil {
		err = ref.Unmarshal(data, to)
	}
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func scalars(i int) all.Scalars {
	return all.Scalars{
		Bool: i%2 == 0, Int8: int8(-i), Int16: int16(-300 * i), Int32: int32(-i << 20), Int64: int64(-i) << 40,
		Uint8: uint8(i), Uint16: uint16(300 * i), Uint32: uint32(i << 20), Uint64: uint64(i) << 40, Float32: float32(i) / 2, Float64: float64(i) / 3,
	}
}

func color(i int) parts.Color { return parts.Color{Red: uint8(i), Alpha: new(float32(i))} }

func pointers(i int) all.Pointers {
	if i%3 == 0 {
		return all.Pointers{Color: color(i)}
	}
	data := bytes.Repeat([]byte{byte(i)}, 200*i)
	return all.Pointers{Text: fmt.Sprintf("%*d", i, i), Data: data, Color: color(i), Next: &all.Pointers{Color: color(1)}}
}

func shape(i int) all.Shape {
	if i%2 == 0 {
		return all.Shape{Name: "circle", Circle: new(float64(i)), Fill: all.ShapeFill{Plain: new(color(i))}}
	}
	return all.Shape{Label: new(fmt.Sprint("label ", i)), At: all.ShapeAt{X: 1}, Fill: all.ShapeFill{Plain: new(color(1))}}
}

// TestLongLists compares lists that have a cursor with those that don't, while the segment grows and moves.
func TestLongLists(t *testing.T) {
	for _, n := range []int{7, 8, 9, 60} {
		checkList(t, generate(n, scalars))
		checkList(t, generate(n, pointers))
		checkList(t, generate(n, shape))
	}
}

func checkList[T any, P interface {
	*T
	ref.Struct
}](t *testing.T, want []T) {
	var got listOf[T, P]
	data := convert(t, new(listOf[T, P](want)), &got)
	if plain := convert(t, new(reflected[T](want)), new(reflected[T])); !bytes.Equal(data, plain) {
		t.Errorf("%d of %T are written as %x, want %x", len(want), want, data, plain)
	}
	if clear(data); !reflect.DeepEqual([]T(got), want) {
		t.Errorf("read %+v, want %+v", got, want)
	}
}

// TestLongListsKeepNewerFields passes long lists through a struct that lacks most of their fields.
func TestLongListsKeepNewerFields(t *testing.T) {
	passOn[parts.Color](t, generate(20, scalars))
	passOn[parts.Color](t, generate(20, shape))
	passOn[all.Order](t, generate(20, pointers))
	passOn[all.Scalars](t, generate(20, func(i int) all.Order { return all.Order{Item: strings.Repeat("x", i)} })) // It also has fields that they lack.
}

func passOn[Old, T any, O interface {
	*Old
	ref.Struct
}, P interface {
	*T
	ref.Struct
}](t *testing.T, want []T) {
	var old listOf[Old, O]
	var got listOf[T, P]
	convert(t, new(listOf[T, P](want)), &old)
	if convert(t, &old, &got); !reflect.DeepEqual([]T(got), want) {
		t.Errorf("read %+v, want %+v", got, want)
	}
}

// TestKeptTextPinsLittle keeps one text of a long list. Only a few of its neighbors stay in memory.
func TestKeptTextPinsLittle(t *testing.T) {
	var got all.Lists
	convert(t, &all.Lists{Texts: generate(1000, func(i int) string { return fmt.Sprintf("%16d", i) })}, &got)
	texts := generate(1000, func(i int) weak.Pointer[byte] { return weak.Make(unsafe.StringData(got.Texts[i])) })
	kept := got.Texts[500]
	got.Texts = nil
	runtime.GC()
	pinned := 0
	for _, text := range texts {
		if text.Value() != nil {
			pinned += len(kept)
		}
	}
	if runtime.KeepAlive(kept); pinned > 128 {
		t.Errorf("a text of %d bytes pins %d", len(kept), pinned)
	}
}

// TestLongListsShareAllocations reads 1,000 structs with a short text each.
func TestLongListsShareAllocations(t *testing.T) {
	list := listOf[all.Order, *all.Order](generate(1000, func(i int) all.Order { return all.Order{Item: fmt.Sprint("item ", i)} }))
	data := convert(t, &list, &list)
	if n := testing.AllocsPerRun(10, func() { _ = ref.Unmarshal(data, &list) }); n > 100 {
		t.Errorf("reading took %v allocations", n)
	}
}

// TestLongListsInOtherArenas writes a list into a message of go-capnp, where it begins a new segment.
func TestLongListsInOtherArenas(t *testing.T) {
	_, seg := capnp.NewMultiSegmentMessage(nil)
	root, err := capnp.NewRootStruct(seg, capnp.ObjectSize{PointerCount: 1})
	if err != nil {
		t.Fatal(err)
	}
	var got listOf[all.Shape, *all.Shape]
	want := append(got, generate(500, shape)...)
	if err := errors.Join(vat.WriteStruct(nil, &want, root), vat.ReadStruct(nil, root, &got)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("read %+v, %v", got, err)
	}
	if n := root.Message().NumSegments(); n < 2 {
		t.Errorf("the message has %d segments", n)
	}
}
