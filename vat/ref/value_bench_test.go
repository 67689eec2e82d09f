package ref_test

import (
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/all"
	"github.com/vatwork/vatwork/internal/testutil/all/parts"
	"github.com/vatwork/vatwork/vat/ref"
)

// BenchmarkValues writes structs into messages, and reads them again.
func BenchmarkValues(b *testing.B) {
	for _, c := range []struct {
		name    string
		x, zero ref.Struct
	}{
		{"text and number", &all.Order{Item: "a text", Count: 1}, &all.Order{}},
		{"union and groups", &all.Shape{Name: "a", Circle: new(1.0), At: all.ShapeAt{X: 1}, Fill: all.ShapeFill{Plain: &parts.Color{Red: 1}}}, &all.Shape{}},
		{"1000 numbers", &all.Lists{Float32s: make([]float32, 1000)}, &all.Lists{}},
		{"100 texts", &all.Lists{Texts: make([]string, 100)}, &all.Lists{}},
		{"100 structs", &all.Lists{Colors: make([]parts.Color, 100)}, &all.Lists{}},
		{"10 lists of 10 texts", &all.Lists{Table: table(10, 10)}, &all.Lists{}},
	} {
		b.Run("write "+c.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := ref.Marshal(c.x); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run("read "+c.name, func(b *testing.B) {
			data, err := ref.Marshal(c.x)
			if err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			for b.Loop() {
				if err := ref.Unmarshal(data, c.zero); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func table(rows, columns int) [][]string {
	t := make([][]string, rows)
	for i := range t {
		t[i] = make([]string, columns)
	}
	return t
}
