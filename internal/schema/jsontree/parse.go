package jsontree

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// ErrDepth is the error for a text with more objects and arrays in each other than allowed.
type ErrDepth int

func (e ErrDepth) Error() string {
	return fmt.Sprintf("more than %d arrays and objects in each other", int(e))
}

// An Error says where in the text an error is. Its message is that of Err.
type Error struct {
	Offset int // in bytes
	Err    error
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// Blame returns err with the place of v, unless err is nil or has a place already: that of a value within v.
func (v Value) Blame(err error) error {
	if _, hasPlace := errors.AsType[*Error](err); err == nil || hasPlace {
		return err
	}
	start, _ := v.Source()
	return &Error{start, err}
}

// A pathError is an error with the keys and indexes that lead to its value. Wrapping it once for each level would take
// quadratic time.
type pathError struct {
	names []string // the innermost first
	err   error
}

func (e *pathError) Error() string {
	var b strings.Builder
	for _, name := range slices.Backward(e.names) {
		b.WriteString(name)
		b.WriteString(": ")
	}
	return b.String() + e.err.Error()
}

func (e *pathError) Unwrap() error { return e.err }

// Within returns err with a key or index before its text, as in "name: text". The caller must not use err afterward.
func Within(name string, err error) error {
	e, isPath := err.(*pathError)
	if !isPath {
		e = &pathError{err: err}
	}
	e.names = append(e.names, name)
	return e
}

// Parse returns the value that text has in JSON. The value refers to text, which must not change any more. Unlike [Document.Parse],
// it refuses an object with a duplicate key, which takes memory for each key.
func Parse(text []byte, depth int) (Value, error) {
	d := &Document{Text: text, hasUniqueKeys: true}
	return Value{d, 0}, d.Parse(depth)
}

// Parse sets the nodes of d. It uses the memory of an earlier text again. depth is how many objects and arrays can be in each other.
func (d *Document) Parse(depth int) error {
	d.nodes, d.marks = d.nodes[:0], nil
	if cap(d.nodes) < len(d.Text) { // Growing the tree bit by bit would take five times its size.
		if n, _ := measure(d.Text); n > cap(d.nodes) {
			d.nodes = make([]node, 0, n)
		}
	}
	return d.parse(depth)
}

// Levels returns how deeply the objects and arrays of Cap'n Web are nested in a text. An array has two brackets.
func Levels(text []byte) int {
	_, levels := measure(text)
	return levels
}

// measure returns how many nodes valid JSON needs at most, and its Levels. It doesn't allocate.
func measure(text []byte) (nodes, levels int) {
	nodes = 1
	halves, most := 0, 0
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			i = endOfString(text, i)
		case ',', ':':
			nodes++
		case '{':
			halves++
			fallthrough
		case '[':
			halves++
			most = max(most, halves)
			nodes++
			if i+1 < len(text) && text[i+1] != '}' && text[i+1] != ']' {
				nodes++
			}
		case '}':
			halves -= 2
		case ']':
			halves--
		}
	}
	return min(nodes, len(text)), most / 2
}

// endOfString returns the index of the quote that matches the one at start, or the length of the text.
func endOfString(text []byte, start int) int {
	for i := start; ; {
		n := bytes.IndexByte(text[i+1:], '"')
		if n < 0 {
			return len(text)
		}
		i += 1 + n
		escapes := 0
		for text[i-1-escapes] == '\\' {
			escapes++
		}
		if escapes%2 == 0 {
			return i
		}
	}
}

// parse appends the nodes of the text.
func (d *Document) parse(depth int) error {
	in := d.decoder
	if in == nil {
		in = new(jsontext.Decoder)
	}
	if d.IsLent {
		d.decoder = in
	}
	// Half of a surrogate pair counts as invalid UTF-8. Pages may cut a text there, and commands reject it themselves.
	in.Reset(bytes.NewBuffer(d.Text), jsontext.AllowDuplicateNames(!d.hasUniqueKeys), jsontext.AllowInvalidUTF8(true))
	open := make([]int32, 0, 8) // the objects and arrays around the next value
	for {
		var text []byte
		var err error
		kind := byte(in.PeekKind())
		switch kind {
		case '{', '[', '}', ']':
			if len(open) == depth && (kind == '{' || kind == '[') {
				return &Error{int(in.InputOffset()), ErrDepth(depth)}
			}
			_, err = in.ReadToken()
		default:
			text, err = in.ReadValue()
		}
		if err == nil && !utf8.Valid(text) {
			err = fmt.Errorf("%.100q is no text: it has bytes that are not UTF-8", text[1:len(text)-1])
		}
		if err != nil {
			return d.explain(err, in, open)
		}
		open = d.add(kind, text, int32(in.InputOffset()), open)
		if len(open) == 0 {
			break
		}
	}
	end := int(in.InputOffset())
	if _, err := in.ReadToken(); !errors.Is(err, io.EOF) {
		return &Error{end, errors.New("there is more than one value of JSON")}
	}
	return nil
}

// add adds the node that a token begins, or ends the last open one. text is the token, unless it is a bracket, and end is where it ends. add
// returns the objects and arrays that are open then.
func (d *Document) add(kind byte, text []byte, end int32, open []int32) []int32 {
	next := int32(len(d.nodes))
	if kind == '}' || kind == ']' {
		at := open[len(open)-1]
		d.nodes[at].end, d.nodes[at+1].end = end, next
		return open[:len(open)-1]
	}
	if len(open) > 0 {
		d.nodes[open[len(open)-1]+1].start++
	}
	if kind == '{' || kind == '[' {
		d.nodes = append(d.nodes, node{start: end - 1}, node{})
		return append(open, next)
	}
	d.nodes = append(d.nodes, node{end - int32(len(text)), end})
	return open
}

// explain returns the error for what follows in a text. It begins with the path of the value.
func (d *Document) explain(err error, in *jsontext.Decoder, open []int32) error {
	path, offset := in.StackPointer(), in.InputOffset()
	if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		path, offset, err = e.JSONPointer, e.ByteOffset, e.Err
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if errors.Is(err, jsontext.ErrDuplicateName) {
		err = ErrDuplicate
	}
	rest := strings.TrimLeft(string(d.Text[in.InputOffset():]), " \t\r\n:,")
	for _, name := range []string{"NaN", "Infinity", "-Infinity"} {
		if strings.HasPrefix(rest, name) {
			err = fmt.Errorf("%s is no JSON: only a Float32 or Float64 can have that value, in quotes", name)
		}
	}
	if after := bytes.TrimLeft(d.Text[in.InputOffset():], " \t\r\n"); len(after) > 1 && after[0] == ',' {
		if next := bytes.TrimLeft(after[1:], " \t\r\n"); len(next) > 0 && (next[0] == '}' || next[0] == ']') {
			return &Error{int(offset), fmt.Errorf("JSON allows no trailing comma: remove the one before %q", next[0])}
		}
	}
	for i, name := range slices.Backward(slices.Collect(path.Tokens())) {
		if i < len(open) && (Value{d, open[i]}).Is('[') {
			name = "[" + name + "]"
		}
		err = Within(fmt.Sprintf("%.100s", name), err)
	}
	return &Error{int(offset), err}
}
