package textfile

import (
	"errors"
	"io"
	"strings"
	"testing"
)

func TestDecode(t *testing.T) {
	const want = "schön\nzwei\n"
	for name, text := range map[string]string{
		"UTF-8":                         want,
		"UTF-8 with a byte order mark":  "\xef\xbb\xbf" + want,
		"Windows":                       "schön\r\nzwei\r\n",
		"old Mac":                       "schön\rzwei\r",
		"UTF-16 of Windows":             "\xff\xfe" + "s\x00c\x00h\x00\xf6\x00n\x00\r\x00\n\x00z\x00w\x00e\x00i\x00\r\x00\n\x00",
		"UTF-16 with its big end first": "\xfe\xff" + "\x00s\x00c\x00h\x00\xf6\x00n\x00\n\x00z\x00w\x00e\x00i\x00\n",
	} {
		if got, err := Decode([]byte(text)); err != nil || string(got) != want {
			t.Errorf("%s: Decode(%q) = %q, %v, want %q", name, text, got, err, want)
		}
	}
	for name, text := range map[string]string{"UTF-16 without a mark": "a\x00b\x00", "UTF-32": "\xff\xfe\x00\x00a\x00\x00\x00"} {
		if got, err := Decode([]byte(text)); !errors.Is(err, ErrEncoding) {
			t.Errorf("%s: Decode(%q) = %q, %v, want %v", name, text, got, err, ErrEncoding)
		}
	}
	if got, err := Decode(nil); err != nil || len(got) > 0 {
		t.Errorf("Decode of nothing = %q, %v", got, err)
	}
}

// NewReader must return a line before the next one arrives: somebody may be typing them.
func TestReaderDoesNotWait(t *testing.T) {
	in, out := io.Pipe()
	defer out.Close()
	go io.WriteString(out, "\xef\xbb\xbf{}\n") // fails if nobody reads it
	line := make([]byte, 3)
	if _, err := io.ReadFull(NewReader(in), line); err != nil || string(line) != "{}\n" {
		t.Errorf("read %q, %v, want the first line", line, err)
	}
	if got, err := io.ReadAll(NewReader(strings.NewReader("{}"))); err != nil || string(got) != "{}" {
		t.Errorf("read %q, %v, want all of a short text", got, err)
	}
}
