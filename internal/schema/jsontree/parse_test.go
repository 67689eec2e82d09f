package jsontree

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// TestDepth parses arrays in each other, up to the limit and beyond it.
func TestDepth(t *testing.T) {
	for _, depth := range []int{1, 256, 10_000} { // Package jsontext takes 10,000 itself.
		for _, n := range []int{depth, depth + 1} {
			text := strings.Repeat("[", n) + strings.Repeat("]", n)
			_, err := Parse([]byte(text), depth)
			if isTooDeep := errors.Is(err, ErrDepth(depth)); isTooDeep != (n > depth) || err != nil && !isTooDeep {
				t.Errorf("Parse() of %d arrays with the limit %d = %.100v", n, depth, err)
			}
		}
	}
}

// TestMeasure parses texts whose strings look like JSON. The tree fits into the nodes that were reserved, with few to spare.
func TestMeasure(t *testing.T) {
	for text, levels := range map[string]int{
		`0`: 0, `[]`: 0, `[[[[]],{}]]`: 2, `"[[,,::"`: 0, `{"a\\":{"\"[[{{,":[["\\\",",-1]]}}`: 3, ` [ 1 , "" ] `: 0,
	} {
		d, reserved := &Document{Text: []byte(text)}, 0
		if err := d.Load(10, func(bytes int) error { reserved = bytes; return nil }); err != nil {
			t.Fatal(err)
		}
		if got := Levels(d.Text); got != levels || reserved != nodeSize*len(d.nodes) {
			t.Errorf("%s has %d levels and %d nodes, want %d and %d", text, got, len(d.nodes), levels, reserved/nodeSize)
		}
	}
}

// TestElement finds and copies each element of a long array. That doesn't read the elements before it again.
func TestElement(t *testing.T) {
	var elements []string
	for i := range 200 {
		elements = append(elements, fmt.Sprintf([]string{`%d`, `"%d"`, `{"a":[[%d],{}]}`}[i%3], i))
	}
	v, err := Parse([]byte("["+strings.Join(elements, ", ")+"]"), 10)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range elements {
		again, _ := Parse([]byte(want), 10)
		if got := v.Element(i).Clone(); string(got.Text) != want || !slices.Equal(got.nodes, again.In.nodes) {
			t.Fatalf("element %d is %s with the nodes %v, want %s with %v", i, got.Text, got.nodes, want, again.In.nodes)
		}
	}
	v.In.nodes[v.First().at].start = -1 // Reading it would panic.
	if got := v.Element(198).Text(); got != "198" {
		t.Errorf("element 198 is %s", got)
	}
}
