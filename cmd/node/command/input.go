package command

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/vatwork/vatwork/internal/base/osutil/textfile"
	"github.com/vatwork/vatwork/internal/schema/jsontree"
)

// maxInput is the maximum length of a call's parameters in standard input. A vat sends no message over 64 MiB.
const maxInput = 256 << 20

// An input has the parameters of calls as JSON. The parameters of each call begin on a new line, and may span several lines,
// as in the output of jq.
type input struct {
	lines *bufio.Scanner
	read  int // number of lines that were read
	line  int // where the value that next returned begins
}

func newInput(in io.Reader) *input {
	x := &input{lines: bufio.NewScanner(textfile.NewReader(in))}
	x.lines.Buffer(nil, maxInput)
	return x
}

// eachValue calls use with each value of in, until an error. It stops waiting for the next one when ctx ends, because an interrupt does not
// end a read from a terminal.
func eachValue(ctx context.Context, in io.Reader, use func(value string) error) error {
	all := newInput(in)
	for {
		var value string
		read := make(chan error, 1)
		go func() {
			var err error
			value, err = all.next()
			read <- err
		}()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case err := <-read:
			if err = cmp.Or(ctx.Err(), err); err != nil || value == "" {
				return err
			}
		}
		if strings.Contains(value, "\x00") {
			return fmt.Errorf("line %d: %w", all.line, textfile.ErrEncoding)
		}
		if err := use(value); err != nil {
			return fmt.Errorf("line %d: %w", all.line+linesBefore(value, err), err)
		}
	}
}

// linesBefore returns how many lines of a value come before the place of an error, or 0 if the error has no place.
func linesBefore(value string, err error) int {
	if e, ok := errors.AsType[*jsontree.Error](err); ok {
		return strings.Count(value[:min(e.Offset, len(value))], "\n")
	}
	return 0
}

// next reads the next value, or "" at the end. A value ends with the line on which all brackets are closed. A line break inside a text is invalid JSON,
// so it also ends the value.
func (x *input) next() (string, error) {
	var value []byte
	open := 0 // objects and arrays
	for x.lines.Scan() {
		x.read++
		if len(value) == 0 {
			x.line = x.read
		}
		isInText, isEscaped := false, false
		for _, c := range x.lines.Bytes() {
			switch {
			case isEscaped:
				isEscaped = false
			case isInText:
				isEscaped, isInText = c == '\\', c != '"'
			case c == '"':
				isInText = true
			case c == '{' || c == '[':
				open++
			case c == '}' || c == ']':
				open--
			}
		}
		value = append(append(value, x.lines.Bytes()...), '\n')
		if len(value) > maxInput {
			return "", bufio.ErrTooLong
		}
		if isInText || open <= 0 {
			if value = bytes.TrimSpace(value); len(value) > 0 {
				return string(value), nil
			}
		}
	}
	return string(bytes.TrimSpace(value)), x.lines.Err()
}
