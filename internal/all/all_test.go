package all

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/schemas"
	"capnproto.org/go/capnp/v3/std/capnp/schema"

	"github.com/vatwork/vatwork/internal/samples"
	"github.com/vatwork/vatwork/internal/types"
	"github.com/vatwork/vatwork/vat/ref"
)

// structs has each struct of all.capnp by its name there.
var structs = map[string]func() ref.Struct{
	"Scalars": newStruct[Scalars], "Pointers": newStruct[Pointers], "Defaults": newStruct[Defaults], "Lists": newStruct[Lists], "Shape": newStruct[Shape],
	"Endless": newStruct[Endless], "Names": newStruct[Names], "Names.Inner": newStruct[NamesInner], "NamesInner": newStruct[NamesInner_],
	"Pair": newStruct[Pair[ref.Any, ref.Any]], "Either": newStruct[Either[ref.Any, ref.Any]], "Pairs": newStruct[Pairs], "Series": newStruct[Series[ref.Any]],
	"Order": newStruct[Order], "Choices": newStruct[Choices], "Receipt": newStruct[Receipt],
}

func newStruct[T any, P interface {
	*T
	ref.Struct
}]() ref.Struct {
	return P(new(T))
}

// maker returns a Maker for the schemas in the generated code.
func maker(t *testing.T) *samples.Maker {
	registry := &schemas.Registry{}
	RegisterSchema(registry)
	var requests []schema.CodeGeneratorRequest
	for _, id := range []uint64{0xfc7eef2e32c66202, 0xd752f8cb0978baac} { // of the files
		data, err := registry.Find(id)
		if err != nil {
			t.Fatal(err)
		}
		msg, err := capnp.Unmarshal(data)
		if err != nil {
			t.Fatal(err)
		}
		req, err := schema.ReadRootCodeGeneratorRequest(msg)
		if err != nil {
			t.Fatal(err)
		}
		requests = append(requests, req)
	}
	return samples.NewMaker(1, requests...)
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

func TestMinusZero(t *testing.T) {
	if !math.Signbit(MinusZero) || !math.Signbit(float64(MinusZeros[0])) || math.Signbit(float64(MinusZeros[1])) {
		t.Errorf("got %v and %v, want -0 and [-0 0]", MinusZero, MinusZeros)
	}
}

// TestRoundTrip reads random messages of each struct, and writes them again. Their canonical forms are the same,
// also for the command capnp if it is there.
func TestRoundTrip(t *testing.T) {
	m := maker(t)
	ids := m.Structs("all.capnp")
	if got, want := slices.Sorted(maps.Keys(structs)), slices.Sorted(maps.Keys(ids)); !slices.Equal(got, want) {
		t.Fatalf("the test has the structs %q, the schema has %q", got, want)
	}
	for name, id := range ids {
		t.Run(name, func(t *testing.T) {
			var before, after bytes.Buffer
			for range 100 {
				msg := m.Message(id)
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
				if x, y := convert(t, before.Bytes(), format, name), convert(t, after.Bytes(), format, name); x != y {
					t.Errorf("before:\n%.2000s\nafter:\n%.2000s", x, y)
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

// convert returns messages in another format.
func convert(t *testing.T, data []byte, format, name string) string {
	cmd := exec.Command("capnp", "convert", "--quiet", "--short", "binary:"+format, "all.capnp", name)
	cmd.Stdin = bytes.NewReader(data)
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err, string(err.(*exec.ExitError).Stderr))
	}
	return string(out)
}

// TestSchema finds the methods for vatnode call, including the methods of other packages.
func TestSchema(t *testing.T) {
	registry := &schemas.Registry{}
	RegisterSchema(registry)
	nodes := types.Nodes{Fetch: registry.Find}
	methods, err := nodes.Methods(types.Unbranded([]uint64{mall_close.InterfaceID}))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, m := range methods {
		names = append(names, m.InterfaceName+"."+m.MethodName)
	}
	if len(names) != 15 || !slices.Contains(names, "Mall.close") || !slices.Contains(names, "Store.get") {
		t.Errorf("the schema has %q", names)
	}
}
