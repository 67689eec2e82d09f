package errcode

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// PrivateID marks the Detail of an exception that has the beginning of its private part. So a node that passes an exception on knows that part, too.
const PrivateID = 0xd1c5be3f0a4e7296

// maxMark is enough to find the private part of a text. An exception has little room for details.
const maxMark = 200

const withheld = "(details withheld)"

type private struct{ error }

func (m private) Unwrap() error { return m.error }

func (m private) Detail() (id uint64, data []byte) {
	text := m.Error()
	return PrivateID, []byte(text[:min(len(text), maxMark)])
}

// Private marks the whole text of err as private. This includes what err adds to other private errors. Errors that wrap the result can add text before it.
// For nil, it returns nil.
func Private(err error) error {
	if err == nil {
		return nil
	}
	return private{err}
}

// PanicValue returns the value of a panic as a private error: no program chooses what that contains, or which caller gets it.
func PanicValue(reason any) error { return Private(fmt.Errorf("%v", reason)) }

// Errorf is like fmt.Errorf, but the private parts of its arguments stay private with every verb. Use it with %v to quote an error
// whose type and codes must not pass on.
func Errorf(format string, args ...any) error { return Quoting(fmt.Errorf(format, args...), args...) }

// Quoting returns err with the private marks of the errors among quoted, whose texts it includes.
func Quoting(err error, quoted ...any) error {
	for _, mark := range Marks(quoted...) {
		if !slices.Contains(Marks(err), mark) {
			err = WithDetail(err, PrivateID, []byte(mark))
		}
	}
	return err
}

// Marks returns the beginnings of the private parts of the errors among values, including the errors that they wrap, and
// a mark for each Name.
func Marks(values ...any) (all []string) {
	add := func(marks ...string) {
		for _, mark := range marks {
			if !slices.Contains(all, mark) {
				all = append(all, mark)
			}
		}
	}
	for _, value := range values {
		if v := reflect.ValueOf(value); v.Kind() == reflect.Pointer && v.IsNil() { // The reason of a panic can be anything.
			continue
		}
		switch x := value.(type) {
		case interface{ PrivateMarks() []string }: // an exception, which may come from another vat
			add(x.PrivateMarks()...)
		case interface{ Detail() (uint64, []byte) }:
			if id, mark := x.Detail(); id == PrivateID {
				add(string(mark))
			}
		}
		switch x := value.(type) {
		case interface{ Unwrap() error }:
			add(Marks(x.Unwrap())...)
		case interface{ Unwrap() []error }:
			for _, err := range x.Unwrap() {
				add(Marks(err)...)
			}
		}
	}
	return all
}

// PublicText returns the text of err for outsiders.
func PublicText(err error) string { return CutPrivate(err.Error(), Marks(err)...) }

// minMark is how much of a mark has to be left at the end of a truncated text. Less reveals nothing, and may be a coincidence.
const minMark = 8

// CutPrivate replaces the names in text, and removes everything from the first private part on. marks is a result of Marks.
func CutPrivate(text string, marks ...string) string {
	end := len(text)
	var names []string
	for _, mark := range marks {
		name, isName := strings.CutPrefix(mark, namePrefix)
		if !isName {
			end = min(end, indexOfMark(text, mark))
		} else if name != "" {
			names = append(names, name)
		}
	}
	public := withoutNames(text, end, names)
	if end < len(text) {
		public += withheld
	}
	return public
}

// indexOfMark returns where the first occurrence of mark begins, or len(text). If text is truncated, it may end within the mark.
func indexOfMark(text, mark string) int {
	if i := strings.Index(text, mark); i >= 0 {
		return i
	}
	return indexOfTruncated(text, mark)
}

// indexOfTruncated returns where a beginning of mark starts that reaches to the end of text, or len(text).
func indexOfTruncated(text, mark string) int {
	truncated := strings.TrimSuffix(text, TruncatedText)
	for n := min(len(mark)-1, len(truncated)); n >= minMark; n-- {
		if strings.HasSuffix(truncated, mark[:n]) {
			return len(truncated) - n
		}
	}
	return len(text)
}

// MergeMarks returns one short mark that hides at least as much of text as all of marks. It reports false if they hide nothing.
func MergeMarks(text string, marks []string) (mark string, hides bool) {
	first := len(text)
	for _, mark := range marks {
		first = min(first, indexOfMark(text, strings.TrimPrefix(mark, namePrefix)))
	}
	return text[first:min(len(text), first+maxMark)], first < len(text)
}
