package dynamic

import (
	"encoding/json/jsontext"
	"fmt"
	"math"
	"strconv"
	"unicode"
	"unicode/utf8"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/schema/jsontree"
)

// A Dialect says how JSON spells values. There are two: Shell and CapnWeb.
type Dialect struct {
	rules
	comma, colon       string
	list               [2]string // around elements
	long               [2]string // around an integer with 64 bits
	nan, inf, minusInf string

	hasNotes     bool // follows the annotations of json.capnp
	omitsNull    bool // null pointers are left out, unless they show which member of a union is set
	hasDoubles   bool // numbers are those of JavaScript, so long ones may have been rounded
	allowsHalves bool // a string may have half of a surrogate pair

	maxNesting   int // objects and lists in each other
	maxText      int // bytes of JSON that a Writer writes
	maxExpansion int // bytes of structs and lists that a Reader makes
}

// rules are the differences between dialects that need code.
type rules interface {
	// adapt returns the fields of n that JSON has, in their order, with what the dialect needs to know about them.
	adapt(n *Node, all []Field) []Field

	appendName(b []byte, name string) []byte // a key or an enumerant
	appendText(b, text []byte) []byte
	writeData(w *Writer, data []byte)
	writeAny(w *Writer, t *Type, p capnp.Ptr) error // p has no known type, and is neither null nor a capability

	isDefault(t *Type, v jsontree.Value) bool // v stands for the default of the schema
	takesText(t *Type) bool                   // a string can stand for a pointer without a known type
	number(v jsontree.Value) string           // its text, which need not be valid; "" for other values
	elements(v jsontree.Value) (array jsontree.Value, isList bool)
	readData(r *Reader, seg *capnp.Segment, v jsontree.Value) (capnp.Ptr, error)
	readFields(r *Reader, t *Type, to capnp.Struct, object jsontree.Value) error
}

func (d *Dialect) checkLength(n int) error {
	if n <= d.maxText {
		return nil
	}
	return fmt.Errorf("the value has more than %d MiB of JSON", d.maxText>>20)
}

// nest counts an object or a list that w begins.
func (w *Writer) nest() error {
	w.nesting++
	return w.dialect.checkNesting(w.nesting)
}

func (d *Dialect) checkNesting(n int) error {
	if n > d.maxNesting {
		return fmt.Errorf("depth limit reached: the value has more than %d levels of JSON", d.maxNesting)
	}
	return nil
}

// appendInteger appends a whole number of type t.
func (d *Dialect) appendInteger(b []byte, t *Type, bits uint64) []byte {
	switch {
	case t.Bits < 64 && t.Kind == types.Int:
		return strconv.AppendInt(b, t.Int(bits), 10)
	case t.Bits < 64:
		return strconv.AppendUint(b, bits, 10)
	case t.Kind == types.Int:
		return append(strconv.AppendInt(append(b, d.long[0]...), int64(bits), 10), d.long[1]...)
	}
	return append(strconv.AppendUint(append(b, d.long[0]...), bits, 10), d.long[1]...)
}

func (d *Dialect) appendFloat(b []byte, v float64, size int) []byte {
	switch {
	case math.IsNaN(v):
		return append(b, d.nan...)
	case math.IsInf(v, 1):
		return append(b, d.inf...)
	case math.IsInf(v, -1):
		return append(b, d.minusInf...)
	}
	format := byte('f')
	if x := math.Abs(v); x != 0 && (x < 1e-6 || x >= 1e21) { // as in JavaScript
		format = 'e'
	}
	return strconv.AppendFloat(b, v, format, -1, size)
}

// AppendText appends a string of JSON. Bytes that are not UTF-8 become U+FFFD, because browsers end a connection that has any.
func AppendText[T string | []byte](b []byte, text T) []byte {
	b, _ = jsontext.AppendQuote(b, text) // The error is about those bytes.
	return b
}

// AppendVisible appends JSON. It escapes only characters that could control a terminal, or reorder others, because the C++ library
// misreads some escapes before version 1.0. Line breaks stay.
func AppendVisible(b []byte, text string) []byte {
	for _, r := range text {
		if r != '\n' && (r < ' ' || r > '~' && unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp, unicode.Bidi_Control)) {
			b = fmt.Appendf(b, `\u%04x`, r)
		} else {
			b = utf8.AppendRune(b, r)
		}
	}
	return b
}
