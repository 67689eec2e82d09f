package main

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/code"
	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/cmd/vatgen/internal/source"
	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/testutil/all"
	"github.com/vatwork/vatwork/vat/ref"
)

// structs has each struct of all.capnp by its name there.
var structs = map[string]func() ref.Struct{
	"Scalars": newStruct[all.Scalars], "Pointers": newStruct[all.Pointers], "Defaults": newStruct[all.Defaults], "Lists": newStruct[all.Lists],
	"Shape":   newStruct[all.Shape],
	"Endless": newStruct[all.Endless], "Names": newStruct[all.Names], "Names.Inner": newStruct[all.NamesInner],
	"NamesInner": newStruct[all.NamesInner_],
	"Pair":       newStruct[all.Pair[ref.Any, ref.Any]], "Either": newStruct[all.Either[ref.Any, ref.Any]],
	"Pairs": newStruct[all.Pairs], "Series": newStruct[all.Series[ref.Any]],
	"Order": newStruct[all.Order], "Choices": newStruct[all.Choices], "Receipt": newStruct[all.Receipt],
}

func newStruct[T any, P interface {
	*T
	ref.Struct
}]() ref.Struct {
	return P(new(T))
}

// isStruct reports whether n becomes a struct in Go that can be a message.
func isStruct(n *model.Node) bool {
	return n.Which() == schema.Node_Which_structNode && !n.IsGroup && !n.IsTuple
}

// TestDefaultsTakeNoSpace reads a struct with only defaults, and writes it again.
func TestDefaultsTakeNoSpace(t *testing.T) {
	canonical := func(x ref.Struct) (message, content []byte) {
		message, err1 := ref.Marshal(x)
		msg, err2 := capnp.Unmarshal(message)
		root, err3 := msg.Root()
		content, err4 := capnp.Canonicalize(root.Struct())
		if err := errors.Join(err1, err2, err3, err4); err != nil {
			t.Fatal(err)
		}
		return message, content
	}
	for name, newStruct := range structs {
		message, before := canonical(newStruct())
		x := newStruct()
		if err := ref.Unmarshal(message, x); err != nil {
			t.Fatal(err)
		}
		if _, after := canonical(x); !bytes.Equal(before, after) {
			t.Errorf("%s had %d bytes, and has %d after it was read and written again", name, len(before), len(after))
		}
	}
}

// TestRoundTrip reads random messages of each struct, and writes them again. Their canonical forms are the same,
// also for the command capnp if it is there.
func TestRoundTrip(t *testing.T) {
	file := types.Must(filepath.Abs("../../internal/testutil/all/all.capnp"))
	l, err := source.Read([]string{file}, source.Options{})
	if err != nil {
		t.Fatal(err)
	}
	m, nodes := newSampler(l.Request), map[string]*model.Node{}
	for f := range l.Sources {
		for _, n := range f.Nodes {
			if f.Name == "all.capnp" && isStruct(n) {
				nodes[n.Title] = n
			}
		}
	}
	if got, want := slices.Sorted(maps.Keys(structs)), slices.Sorted(maps.Keys(nodes)); !slices.Equal(got, want) {
		t.Fatalf("the test has the structs %q, the schema has %q", got, want)
	}
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		t.Run(name, func(t *testing.T) {
			var before, after bytes.Buffer
			for range 100 {
				msg := m.message(nodes[name])
				data, err := msg.Marshal()
				if err != nil {
					t.Fatal(err)
				}
				x := structs[name]()
				if err := ref.Unmarshal(data, x); err != nil {
					t.Fatal(err)
				}
				again, err := ref.Marshal(x)
				if err != nil {
					t.Fatal(err)
				}
				if x, y := canonical(data), canonical(again); x != y {
					t.Fatalf("before:\n%.2000s\nafter:\n%.2000s", x, y)
				}
				before.Write(data)
				after.Write(again)
			}
			if _, err := exec.LookPath("capnp"); err != nil {
				return
			}
			for _, format := range []string{"text", "canonical"} {
				x, err1 := convert(filepath.Dir(file), before.Bytes(), format, file, name)
				y, err2 := convert(filepath.Dir(file), after.Bytes(), format, file, name)
				if err := errors.Join(err1, err2); err != nil || x != y {
					t.Errorf("error: %v\nbefore:\n%.2000s\nafter:\n%.2000s", err, x, y)
				}
			}
		})
	}
}

// canonical returns a message as text, without the zeros and nulls at the end of its structs. capnp.Canonicalize panics on some lists.
func canonical(message []byte) string {
	var text func(p capnp.Ptr) string
	text = func(p capnp.Ptr) string {
		var data []byte
		var parts []string
		s, list := p.Struct(), p.List()
		for i := range s.Size().DataSize {
			data = append(data, s.Uint8(capnp.DataOffset(i)))
		}
		for i := range s.Size().PointerCount {
			parts = append(parts, text(types.Must(s.Ptr(i))))
		}
		for i := range list.Len() {
			parts = append(parts, fmt.Sprint(capnp.BitList(list).At(i), text(list.Struct(i).ToPtr())))
		}
		if !p.IsValid() {
			return ""
		}
		return fmt.Sprintf("(%x %s)", bytes.TrimRight(data, "\x00"), strings.TrimRight(strings.Join(parts, ","), ","))
	}
	return text(types.Must(types.Must(capnp.Unmarshal(message)).Root()))
}

// TestCodeOfOtherTests compares today's output with the committed code that the tests of generated code run.
func TestCodeOfOtherTests(t *testing.T) {
	for _, name := range []string{"../../internal/testutil/all/all", "../../tests/passing/newer/mail"} {
		l := types.Must(source.Read([]string{name + ".capnp"}, source.Options{}))
		for f := range l.Sources {
			if l.IsGiven(f) && string(types.Must(code.File(l.Request, f))) != strings.ReplaceAll(read(t, name+source.Extension), "\r\n", "\n") {
				t.Errorf("%s is out of date: run go generate", name+source.Extension)
			}
		}
	}
}
