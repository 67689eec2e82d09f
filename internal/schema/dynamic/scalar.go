package dynamic

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/schema/jsontree"
)

// bits returns the bits of a value that is no pointer.
func (r *Reader) bits(t *Type, v jsontree.Value) (uint64, error) {
	size := int(t.Bits)
	if size == 64 && t.Kind != types.Float {
		if err := r.checkSafe(v); err != nil {
			return 0, err
		}
	}
	switch t.Kind {
	case types.Void:
		if !v.Is('n') {
			return 0, Want("null", v)
		}
		return 0, nil
	case types.Bool:
		if v.Is('t') {
			return 1, nil
		}
		if !v.Is('f') {
			return 0, Want("true or false", v)
		}
		return 0, nil
	case types.Enum:
		if err := t.Node.load(); err != nil {
			return 0, err
		}
		if i := slices.IndexFunc(t.Node.names, v.Equals); i >= 0 {
			return uint64(i), nil
		}
		n, err := strconv.ParseUint(r.digits(v), 10, 16)
		if err != nil {
			return 0, Want("one of "+strings.Join(t.Node.names, ", "), v)
		}
		return n, nil
	case types.Float:
		return r.float(v, size)
	case types.Uint:
		n, err := strconv.ParseUint(r.digits(v), 10, size)
		if err != nil {
			return 0, Want(fmt.Sprintf("a whole number from 0 to %d", uint64(math.MaxUint64)>>(64-size)), v)
		}
		return n, nil
	}
	n, err := strconv.ParseInt(r.digits(v), 10, size)
	if err != nil {
		least := int64(math.MinInt64) >> (64 - size)
		return 0, Want(fmt.Sprintf("a whole number from %d to %d", least, -(least+1)), v)
	}
	return uint64(n) & (math.MaxUint64 >> (64 - size)), nil
}

// maxSafe is JavaScript's Number.MAX_SAFE_INTEGER. A greater Number can stand for several whole numbers.
const maxSafe = 1<<53 - 1

// checkSafe refuses a page's Number for a 64-bit integer if the page may have rounded it.
func (r *Reader) checkSafe(v jsontree.Value) error {
	const safeDigits = 15
	if text := v.Raw(); r.dialect.hasDoubles && v.Is('0') && (len(text) > safeDigits || bytes.ContainsAny(text, "eE")) {
		if x, _ := strconv.ParseFloat(string(text), 64); math.Abs(x) > maxSafe {
			return Want("a bigint, because a Number of 2^53 or more may have been rounded", v)
		}
	}
	return nil
}

// digits returns a whole number without exponent and fraction, or a text that is not a number. Many programs write whole numbers as 1e3 or
// 1000.0.
func (r *Reader) digits(v jsontree.Value) string {
	text := r.dialect.number(v)
	if !v.Is('0') || text != "-0" && !strings.ContainsAny(text, ".eE") {
		return text
	}
	about, err := strconv.ParseFloat(text, 64)
	switch {
	case err != nil || math.Abs(about) > math.MaxUint64: // The exact number could fill the memory.
		return text
	case isZero(text):
		return "0"
	case about == 0 || about != math.Trunc(about): // A big.Rat would take quadratic time to find that out.
		return text
	case r.dialect.hasDoubles:
		return strconv.FormatFloat(about, 'f', 0, 64)
	}
	if exact, ok := new(big.Rat).SetString(text); ok && exact.IsInt() {
		return exact.Num().String()
	}
	return text
}

// isZero reports whether a JSON number is exactly zero. 1e-999 isn't.
func isZero(number string) bool {
	rest := strings.TrimLeft(number, "-0.")
	return rest == "" || rest[0] == 'e' || rest[0] == 'E'
}

// float returns the bits of a floating-point number with 32 or 64 bits.
func (r *Reader) float(v jsontree.Value, size int) (uint64, error) {
	text := r.dialect.number(v)
	x, err := strconv.ParseFloat(text, size)
	switch {
	case errors.Is(err, strconv.ErrRange):
		greatest, infinity := math.MaxFloat64, r.dialect.inf
		if size == 32 {
			greatest = math.MaxFloat32
		}
		if r.dialect.hasDoubles {
			infinity = "Infinity"
		}
		return 0, Want(fmt.Sprintf("a number up to %s, or %s", r.dialect.appendFloat(nil, greatest, size), infinity), v)
	case err != nil:
		return 0, Want("a number", v)
	case v.IsExpression("bigint") && strconv.FormatFloat(x, 'f', 0, 64) != text:
		return 0, fmt.Errorf("a Float%d would round the bigint %.100s: convert it to a Number", size, text)
	case size == 32:
		return uint64(math.Float32bits(float32(x))), nil
	case math.IsNaN(x):
		return 0x7ff8 << 48, nil // as in other languages; Go's NaN differs in the last bit
	}
	return math.Float64bits(x), nil
}

// textOf returns the text of a string.
func (r *Reader) textOf(v jsontree.Value) ([]byte, error) {
	if !v.Is('"') {
		return nil, Want("a text", v)
	}
	text, raw := v.Bytes(), v.Raw()
	if !r.dialect.allowsHalves && count(text, "\ufffd") > count(raw, "\ufffd")+count(bytes.ToLower(raw), `\ufffd`) {
		return nil, fmt.Errorf("%q is no text: it has half of a pair such as \\ud83d\\ude00", text)
	}
	return text, nil
}

func count(text []byte, part string) int { return bytes.Count(text, []byte(part)) }

func (r *Reader) newText(seg *capnp.Segment, v jsontree.Value) (capnp.Ptr, error) {
	textOf := r.textOf
	if r.exactText && v.Is('{') {
		textOf = decodeText
	}
	text, err := textOf(v)
	if err != nil {
		return capnp.Ptr{}, err
	}
	x, err := capnp.NewTextFromBytes(seg, text)
	return x.ToPtr(), err
}

// decodeText returns the bytes of an object such as {"base64": "WsM="}.
func decodeText(object jsontree.Value) ([]byte, error) {
	if v, found := object.Member("base64"); found && v.Is('"') && object.Len() == 2 {
		if text, err := base64.StdEncoding.DecodeString(v.Text()); err == nil {
			return text, nil
		}
	}
	return nil, Want(`a text, or its bytes, as in {"base64": "WsM="}`, object)
}

func dropSpace(r rune) rune {
	if unicode.IsSpace(r) {
		return -1
	}
	return r
}

// newEncoded returns Data from a string in base64 or hex.
func newEncoded(seg *capnp.Segment, format string, v jsontree.Value) (capnp.Ptr, error) {
	text, decode, size := v.Raw(), hex.Decode, hex.DecodedLen
	if format == "base64" {
		if bytes.ContainsAny(text, " \\") {
			text = bytes.Map(dropSpace, v.Bytes()) // Many programs insert line breaks.
		}
		text, decode, size = bytes.TrimRight(text, "="), base64.RawStdEncoding.Decode, base64.RawStdEncoding.DecodedLen
	}
	x, err := capnp.NewUInt8List(seg, int32(size(len(text))))
	if err != nil {
		return capnp.Ptr{}, err
	}
	if _, err := decode(x.ToPtr().Data(), text); err != nil || !v.Is('"') {
		return capnp.Ptr{}, Want("a text in "+format, v)
	}
	return x.ToPtr(), nil
}
