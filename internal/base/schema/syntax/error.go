package syntax

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// MaxErrors is the number of errors after which a parser or a compiler gives up.
const MaxErrors = 100 // errors that the schema compiler reports at once; beyond: compilation stops

// An Error is a mistake at a place in a schema.
type Error struct {
	File         string
	Line, Column int    // from 1. Columns count characters.
	Message      string // what is wrong, and what to do about it
	Excerpt      string // two lines: that of the schema, and one that marks the place
}

func (e *Error) Error() string {
	return fmt.Sprintf("%s:%d:%d: %s\n%s", e.File, e.Line, e.Column, e.Message, e.Excerpt)
}

// Errors are all mistakes that were found, in the order of their places.
type Errors []*Error

func (all Errors) Error() string {
	var lines []string
	for _, e := range all {
		lines = append(lines, e.Error())
	}
	if len(all) >= MaxErrors {
		lines = append(lines, fmt.Sprintf("stopped after %d errors", len(all)))
	}
	return strings.Join(lines, "\n")
}

// Errorf returns an error for a place in f.
func (f *File) Errorf(at Span, format string, args ...any) *Error {
	const around = 100 // characters of a long line that are shown
	for i, arg := range args {
		if text, ok := arg.(string); ok && len(text) > 3*around {
			args[i] = fmt.Sprintf("%.*s…", around, text)
		}
	}
	start := strings.LastIndexByte(f.Text[:at.Start], '\n') + 1
	before := strings.TrimPrefix(f.Text[start:at.Start], byteOrderMark)
	rest, _, _ := strings.Cut(f.Text[at.Start:], "\n")
	e := &Error{File: f.Name, Line: f.Line(at.Start), Column: utf8.RuneCountInString(before) + 1, Message: fmt.Sprintf(format, args...)}
	if len(before) > 2*around {
		before = "…" + strings.ToValidUTF8(before[len(before)-around:], "")
	}
	rest = fmt.Sprintf("%.*s", around, strings.TrimRight(rest, "\r"))
	marked := utf8.RuneCountInString(rest[:min(len(rest), at.End-at.Start)])
	indent := strings.Map(func(r rune) rune {
		if r == '\t' {
			return r
		}
		return ' '
	}, before)
	e.Excerpt = "    " + strings.Map(printable, before+rest) + "\n    " + indent + strings.Repeat("^", max(1, marked))
	return e
}

// printable keeps control characters away from the terminal.
func printable(r rune) rune {
	if r != '\t' && unicode.IsControl(r) {
		return utf8.RuneError
	}
	return r
}

// Line returns the number of the line at an offset, from 1.
func (f *File) Line(offset int) int { return strings.Count(f.Text[:offset], "\n") + 1 }

// Source returns the text of a span.
func (f *File) Source(at Span) string { return f.Text[at.Start:at.End] }
