package textfile

import (
	"bufio"
	"encoding/binary"
	"unicode/utf16"
	"unicode/utf8"
)

// A reader drops a byte order mark, and converts UTF-16 to UTF-8. golang.org/x/text does the same, but would add a module and
// seven packages to every program.
type reader struct {
	in      *bufio.Reader
	started bool
	order   binary.ByteOrder // nil for UTF-8
	decoded []byte           // not yet returned
}

func (r *reader) Read(p []byte) (int, error) {
	if !r.started {
		if err := r.readMark(); err != nil {
			return 0, err
		}
		r.started = true
	}
	if r.order == nil {
		return r.in.Read(p)
	}
	// Wait only for the first character: somebody may be typing the text.
	for len(r.decoded) == 0 || len(r.decoded) < len(p) && r.in.Buffered() >= 4 {
		c, err := r.readRune()
		if err != nil {
			return 0, err
		}
		r.decoded = utf8.AppendRune(r.decoded, c)
	}
	n := copy(p, r.decoded)
	r.decoded = r.decoded[n:]
	return n, nil
}

func (r *reader) readMark() error {
	first, err := r.in.Peek(1)
	if err != nil || first[0] < 0xef {
		return err
	}
	for mark, order := range map[string]binary.ByteOrder{"\xef\xbb\xbf": nil, "\xff\xfe": binary.LittleEndian, "\xfe\xff": binary.BigEndian} {
		if start, _ := r.in.Peek(len(mark)); string(start) == mark {
			r.order = order
			_, err = r.in.Discard(len(mark))
			break
		}
	}
	return err
}

// readRune reads one character of UTF-16. An unpaired surrogate or a last odd byte becomes U+FFFD.
func (r *reader) readRune() (rune, error) {
	b, err := r.in.Peek(2)
	if len(b) == 0 {
		return 0, err
	}
	c, size := utf8.RuneError, len(b)
	if size == 2 {
		c = rune(r.order.Uint16(b))
	}
	if utf16.IsSurrogate(c) {
		first := c
		c = utf8.RuneError
		if b, _ = r.in.Peek(4); len(b) == 4 {
			if c = utf16.DecodeRune(first, rune(r.order.Uint16(b[2:]))); c != utf8.RuneError {
				size = 4
			}
		}
	}
	_, err = r.in.Discard(size)
	return c, err
}
