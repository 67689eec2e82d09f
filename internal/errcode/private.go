package errcode

import (
	"errors"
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

// PublicText returns the text of err for strangers. It only knows errors that were marked in this process.
func PublicText(err error) string {
	if m, is := errors.AsType[private](err); is {
		_, mark := m.Detail()
		return CutPrivate(err.Error(), string(mark))
	}
	return err.Error()
}

// CutPrivate removes the private part, which begins with mark, and what follows.
func CutPrivate(text, mark string) string {
	if before, _, has := strings.Cut(text, mark); has {
		return before + withheld
	}
	return text
}
