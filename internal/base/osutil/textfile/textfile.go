package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/vatwork/vatwork/internal/base/osutil"
)

// ErrEncoding is the error for a file that is neither in UTF-8 nor in UTF-16 with a byte order mark.
var ErrEncoding = errors.New("it has bytes of zero, as UTF-16 without a byte order mark: save it as UTF-8")

// Decode returns a text in UTF-8, without a byte order mark, and with a line feed at the end of each line. It decodes
// UTF-16 if the text begins with a byte order mark.
func Decode(text []byte) ([]byte, error) {
	text, err := io.ReadAll(NewReader(bytes.NewReader(text)))
	if err != nil {
		return nil, err
	}
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, ErrEncoding
	}
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n")), nil
}

// HasMark reports whether a file begins with a byte order mark. Such a file was saved as text.
func HasMark(file []byte) bool {
	return slices.ContainsFunc([]string{"\xef\xbb\xbf", "\xff\xfe", "\xfe\xff"}, func(mark string) bool {
		return bytes.HasPrefix(file, []byte(mark))
	})
}

// NewReader is like Decode, for a text that is still being read. It leaves line endings as they are.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// Read reads and decodes a regular file of at most limit bytes.
func Read(path string, limit int64) ([]byte, error) {
	text, err := osutil.ReadSmall(path, limit)
	if err != nil {
		return nil, err
	}
	if text, err = Decode(text); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}
