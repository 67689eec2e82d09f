package jsontree

import (
	"bytes"
	"iter"
	"slices"
	"sort"
	"strconv"
	"sync"

	"github.com/go-json-experiment/json/jsontext"
)

// A Document is JSON text that can refer to objects: ["ref", n] stands for Refs[n].
type Document struct {
	Text   []byte
	Refs   []Ref // in the order of the text
	IsLent bool  // the memory is used again for the next text

	once    sync.Once
	err     error
	nodes   []node            // set by Parse
	decoder *jsontext.Decoder // of the last text
}

// A Ref is an object in a document, and the place of its expression.
type Ref struct {
	To         any
	Start, End int
}

// AppendRef writes the expression for an object.
func (d *Document) AppendRef(to any) {
	start := len(d.Text)
	d.Text = append(strconv.AppendInt(append(d.Text, `["ref",`...), int64(len(d.Refs)), 10), ']')
	d.Refs = append(d.Refs, Ref{to, start, len(d.Text)})
}

// Append writes v, which can be from another document.
func (d *Document) Append(v Value) {
	start, end := v.Source()
	for _, r := range v.Refs() {
		d.Text = append(d.Text, v.In.Text[start:r.Start]...)
		d.AppendRef(r.To)
		start = r.End
	}
	d.Text = append(d.Text, v.In.Text[start:end]...)
}

// Load parses the text on first use.
func (d *Document) Load(depth int) error {
	d.once.Do(func() {
		if len(d.nodes) == 0 {
			d.err = d.Parse(depth)
		}
	})
	return d.err
}

// Forget gives back the memory of the text and its nodes.
func (d *Document) Forget() { d.Text, d.nodes, d.decoder = nil, nil, nil }

// A node is a JSON value. The nodes of its elements follow it. In an object, the keys count as elements.
type node struct {
	kind       byte // the first character of the value, or '0' for a number
	isEscaped  bool // a string has escape sequences
	length     int32
	start, end int32 // in the text; a string is without its quotes
	next       int32 // index of the node after the elements
}

// A Value is a value in a document.
type Value struct {
	In *Document
	at int32
}

func (v Value) node() *node { return &v.In.nodes[v.at] }

// Is reports whether v begins with this character. A number begins with '0'.
func (v Value) Is(kind byte) bool { return v.node().kind == kind }

// Len returns the number of elements. In an object, the keys count, too.
func (v Value) Len() int { return int(v.node().length) }

// First returns the first element, or the first key. Next returns the one after v, or after the end of the last element.
func (v Value) First() Value { return Value{v.In, v.at + 1} }
func (v Value) Next() Value  { return Value{v.In, v.node().next} }

// Size returns how many values are in v, including v and keys.
func (v Value) Size() int { return int(v.node().next - v.at) }

// IsBefore reports whether v begins before the end of the value that other follows.
func (v Value) IsBefore(other Value) bool { return v.at < other.at }

// Element returns element i of an array.
func (v Value) Element(i int) Value {
	x := v.First()
	for ; i > 0; i-- {
		x = x.Next()
	}
	return x
}

// Keys returns the keys of an object. Next leads from a key to its value.
func (v Value) Keys() iter.Seq[Value] {
	return func(yield func(Value) bool) {
		for key, end := v.First(), v.Next(); key.IsBefore(end) && yield(key); {
			key = key.Next().Next()
		}
	}
}

// Member returns the last member of an object with a name.
func (v Value) Member(name string) (member Value, found bool) {
	for key := range v.Keys() {
		if key.Equals(name) {
			member, found = key.Next(), true
		}
	}
	return member, found
}

// Raw returns the JSON of v. Strings come without quotes.
func (v Value) Raw() []byte { return v.In.Text[v.node().start:v.node().end] }

// Equals reports whether v is a string with this text.
func (v Value) Equals(text string) bool {
	n := v.node()
	if n.isEscaped {
		return v.Text() == text
	}
	return n.kind == '"' && string(v.In.Text[n.start:n.end]) == text
}

// Text returns the text of a string. Half of a surrogate pair becomes U+FFFD.
func (v Value) Text() string { return string(v.Bytes()) }

// Bytes is like Text. The result may be a part of the document.
func (v Value) Bytes() []byte {
	n := v.node()
	if !n.isEscaped {
		return v.Raw()
	}
	text, _ := jsontext.AppendUnquote(nil, v.In.Text[n.start-1:n.end+1]) // It fails only for half of a surrogate pair.
	return text
}

// Source returns the place of v in the text. A value that was never set has none.
func (v Value) Source() (start, end int) {
	if v.In == nil {
		return 0, 0
	}
	if v.at == 0 {
		return 0, len(v.In.Text)
	}
	n := v.node()
	if n.kind == '"' {
		return int(n.start) - 1, int(n.end) + 1
	}
	return int(n.start), int(n.end)
}

// Refs returns the objects in v.
func (v Value) Refs() []Ref {
	if v.In == nil {
		return nil
	}
	start, end := v.Source()
	all := v.In.Refs
	first := sort.Search(len(all), func(i int) bool { return all[i].Start >= start })
	last := sort.Search(len(all), func(i int) bool { return all[i].Start >= end })
	return all[first:last]
}

// Keep returns v for use after the next text has come.
func (v Value) Keep() Value {
	if v.In.IsLent {
		v.In = &Document{Text: bytes.Clone(v.In.Text), nodes: slices.Clone(v.In.nodes)}
	}
	return v
}

// Memory returns how many bytes Keep needs for v.
func (v Value) Memory() int {
	if v.In.IsLent {
		const nodeSize = 24
		return len(v.In.Text) + nodeSize*len(v.In.nodes)
	}
	return len(v.Raw())
}

// The expressions of Cap'n Web are arrays, and its arrays are in another array.

// IsExpression reports whether v is an expression with this type code, such as ["bigint", "5"].
func (v Value) IsExpression(code string) bool {
	return v.Is('[') && v.Len() > 0 && v.First().Equals(code)
}

// IsArray reports whether v is an array of a page. Its elements are those of v.First().
func (v Value) IsArray() bool { return v.Is('[') && v.Len() == 1 && v.First().Is('[') }

// IsNothing reports whether v is null or undefined.
func (v Value) IsNothing() bool { return v.Is('n') || v.IsExpression("undefined") }

// Object returns the object that v stands for, or nil.
func (v Value) Object() any {
	if v.IsExpression("ref") && v.Len() == 2 {
		if i, err := strconv.Atoi(string(v.Element(1).Raw())); err == nil && i >= 0 && i < len(v.In.Refs) {
			return v.In.Refs[i].To
		}
	}
	return nil
}
