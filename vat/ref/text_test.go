package ref

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// These tests compare texts and data that are read and written in place with those of go-capnp.

// A chapter has texts in each position that a Reader or Writer knows the place of.
type chapter struct {
	Number   uint64
	Title    string
	Lines    []string
	Preface  *chapter
	Sections []chapter
	Picture  []byte
}

func (*chapter) CapnpSize() capnp.ObjectSize { return capnp.ObjectSize{DataSize: 8, PointerCount: 5} }

func (x *chapter) ReadCapnp(r Reader) {
	if !r.t.Spend(r.s.Message(), 10_000) { // ends cycles of pointers quickly
		return
	}
	x.Number, x.Title, x.Lines = r.Uint64(0), r.Text(0), r.Texts(1)
	if r.Has(2) {
		x.Preface = new(chapter)
		x.Preface.ReadCapnp(r.Struct(2))
	}
	x.Sections, x.Picture = Structs[chapter](r, 3), r.Data(4)
}

func (x *chapter) WriteCapnp(w Writer) {
	w.SetUint64(0, x.Number)
	if x.Preface != nil {
		w.SetNested(2, x.CapnpSize(), x.Preface.WriteCapnp)
	}
	w.SetText(0, x.Title)
	w.SetTexts(1, x.Lines)
	SetStructs(w, 3, x.Sections)
	w.SetData(4, x.Picture)
}

var book = chapter{
	Number: 1, Title: "7 bytes", Lines: []string{"8 bytes.", "", "a\x00b"}, Picture: []byte{1, 2, 3},
	Preface:  &chapter{Title: "preface", Lines: []string{}, Picture: []byte{}},
	Sections: []chapter{{Title: "one", Lines: []string{"x"}}, {}, {Number: 3, Title: "three", Sections: longPart}},
}

// longPart is long enough for a cursor.
var longPart = []chapter{{Title: "deep"}, {Number: 1, Lines: []string{"line"}}, {Number: 2, Title: "two"}, longList - 1: {Picture: []byte{7}}}

// writeInPlace writes x as a call does, in memory that has held other bytes.
func writeInPlace(t testing.TB, x *chapter) []byte {
	var segment []byte
	for _, x := range []*chapter{{Title: strings.Repeat("\xff", 900)}, x} {
		w := Writer{t: new(engine.OutTable), at: wire.Root}
		content, err := wire.NewRoot(&w.s, x.CapnpSize(), 0)
		if x.WriteCapnp(w); err != nil || w.Err() != nil {
			t.Fatal(err, w.Err())
		}
		segment = bytes.Clone(content.Segment())
		content.Release()
	}
	return segment
}

func TestTextsAreWrittenLikeGoCapnp(t *testing.T) {
	all := []chapter{book, {Preface: &chapter{}, Sections: []chapter{{Preface: &chapter{Title: "in a spare struct"}}}}}
	for _, n := range []int{1, 7, 8, 9, 967, 968, 975, 976, 5000} { // around a word, and around the size at which the segment moves
		text := strings.Repeat("x", n)
		all = append(all, chapter{Title: text, Lines: []string{text, text}, Sections: []chapter{{Title: text}, {Picture: []byte(text)}}})
	}
	for i, x := range all {
		want, err := Marshal(&x)
		if got := writeInPlace(t, &x); err != nil || !bytes.Equal(got, want[8:]) {
			t.Errorf("chapter %d is %x, want %x, %v", i, got, want[8:], err)
		}
	}
}

// compareReaders reads a message of two segments both ways, and returns the result.
func compareReaders(t *testing.T, first, second []byte) (chapter, error) {
	read := func(at wire.Place) (x chapter, isSpent bool, err error) {
		msg := &capnp.Message{Arena: capnp.MultiSegment([][]byte{first[:len(first)&^7], second[:len(second)&^7]}), DepthLimit: 1000}
		root, err := msg.Root()
		if err != nil {
			return x, false, err
		}
		r := Reader{s: root.Struct(), t: new(engine.Table), at: at}
		x.ReadCapnp(r)
		_, again := msg.Root() // An earlier error hides that of the traversal limit.
		return x, strings.Contains(fmt.Sprint(r.Err(), again), "limit reached"), r.Err()
	}
	want, isSpent, wantErr := read(0)
	got, _, err := read(wire.Root)
	if isSpent { // Texts that are read in place don't count.
		return got, err
	}
	if fmt.Sprint(err) != fmt.Sprint(wantErr) || !reflect.DeepEqual(got, want) {
		t.Fatalf("%x %x is %+v, %v; go-capnp reads %+v, %v", first, second, got, err, want, wantErr)
	}
	return got, err
}

// layouts returns book with its root pointer in each form: near, far as in a peer's frame, in another segment, and double far.
func layouts(t testing.TB) [][2][]byte {
	le, near := binary.LittleEndian, writeInPlace(t, &book)
	words := func(all ...uint64) (b []byte) {
		for _, w := range all {
			b = le.AppendUint64(b, w)
		}
		return b
	}
	return [][2][]byte{
		{near, nil},
		{append(words(2|1<<3), near...), nil},
		{words(2 | 1<<32), near},
		{append(words(6|1<<32), near[8:]...), words(2|1<<3, le.Uint64(near))},
	}
}

func TestTextsAreReadLikeGoCapnp(t *testing.T) {
	hostile := []uint64{
		0, 1<<64 - 1, 2, 6, 3, 1<<32 | 2, // null, far pointers and a capability
		1 | 2<<32, 1 | 2<<32 | 1<<35, 1 | 2<<32 | 8<<35, 1 | 2<<32 | (1<<29-1)<<35, // bytes: none, few, and too many
		0xfffffffd | 2<<32 | 8<<35, 0x80000001 | 2<<32 | 1<<35, 0x7ffffffd | 2<<32 | 1<<35, // at the pointer, and far outside
		1 | 3<<32 | 1<<35, 1 | 6<<32 | 2<<35, 1 | 7<<32 | 2<<35, 1 << 48, 4 | 1<<32 | 1<<48, // other lists, and smaller structs
	}
	for _, segments := range layouts(t) {
		if got, err := compareReaders(t, segments[0], segments[1]); err != nil || !reflect.DeepEqual(got, book) {
			t.Errorf("read %+v, %v", got, err)
		}
		for at := 0; at < len(segments[0]); at += 8 {
			for _, x := range hostile {
				changed := bytes.Clone(segments[0])
				binary.LittleEndian.PutUint64(changed[at:], x)
				_, _ = compareReaders(t, changed, segments[1])
			}
		}
	}
}

// A message that allows no traversal beyond its structs and lists shows that no text has gone through go-capnp.
func TestTextsAreReadInPlace(t *testing.T) {
	long := strings.Repeat("x", 1000)
	want := chapter{Title: long, Lines: []string{long}, Preface: &chapter{Title: long}, Sections: []chapter{{Title: long}, {Title: long}}}
	msg := &capnp.Message{Arena: capnp.SingleSegment(writeInPlace(t, &want)), TraverseLimit: 500}
	root, _ := msg.Root()
	var got chapter
	r := Reader{s: root.Struct(), t: new(engine.Table), at: wire.Root}
	if got.ReadCapnp(r); r.Err() != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("read %.50v, %v", got, r.Err())
	}
	for range 5000 {
		r.Text(0)
	}
	if err := r.Err(); err == nil || !strings.Contains(err.Error(), "traversal limit") {
		t.Errorf("reading the same text for 5 MB ends with %v", err)
	}
}

func FuzzTexts(f *testing.F) {
	for _, segments := range layouts(f) {
		f.Add(segments[0], segments[1])
	}
	f.Fuzz(func(t *testing.T, first, second []byte) {
		if len(first) >= 8 {
			_, _ = compareReaders(t, first, second)
		}
	})
}
