package jsontree

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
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

// Parse returns the value that text has in JSON. The value refers to text, which must not change any more.
func Parse(text []byte, depth int) (Value, error) {
	d := &Document{Text: text}
	return Value{d, 0}, d.Load(depth)
}

// Parse sets the nodes of d. It uses the memory of an earlier text again. depth is how many objects and arrays can be in each other.
func (d *Document) Parse(depth int) error {
	d.nodes = d.nodes[:0]
	if d.decoder == nil {
		d.decoder = new(jsontext.Decoder)
	}
	in := d.decoder
	// Half of a surrogate pair counts as invalid UTF-8. Pages may cut a text there, and commands reject it themselves.
	in.Reset(bytes.NewBuffer(d.Text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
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
		n := &d.nodes[open[len(open)-1]]
		n.end, n.next = end, next
		return open[:len(open)-1]
	}
	if len(open) > 0 {
		d.nodes[open[len(open)-1]].length++
	}
	n := node{kind: kind, start: end - int32(len(text)), end: end, next: next + 1}
	switch kind {
	case '"':
		n.isEscaped = bytes.IndexByte(text, '\\') >= 0
		n.start++
		n.end--
	case '{', '[':
		n.start--
		open = append(open, next)
	}
	d.nodes = append(d.nodes, n)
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
	rest := strings.TrimLeft(string(d.Text[in.InputOffset():]), " \t\r\n:,")
	for _, name := range []string{"NaN", "Infinity", "-Infinity"} {
		if strings.HasPrefix(rest, name) {
			err = fmt.Errorf("%s is no JSON: write %q", name, name)
		}
	}
	for i, name := range slices.Backward(slices.Collect(path.Tokens())) {
		if i < len(open) && d.nodes[open[i]].kind == '[' {
			name = "[" + name + "]"
		}
		err = fmt.Errorf("%.100s: %w", name, err)
	}
	return &Error{int(offset), err}
}
