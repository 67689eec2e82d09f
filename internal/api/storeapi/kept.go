package storeapi

import (
	"bytes"

	"capnproto.org/go/capnp/v3"
)

// IsKept reports whether the message again has all the data of the message stored. It uses no schema, so it also sees unknown
// fields. Unlike capnp.Equal, it allows a value in place of null, because JSON spells out the defaults of list elements and
// union members.
func IsKept(stored, again []byte) bool {
	if bytes.Equal(stored, again) {
		return true
	}
	from, fromErr := RootOf(stored)
	to, toErr := RootOf(again)
	return fromErr == nil && toErr == nil && isStructKept(from, to)
}

func isKept(stored, again capnp.Ptr) bool {
	if s := stored.Struct(); s.IsValid() {
		return isStructKept(s, again.Struct())
	}
	if data := stored.Data(); data != nil && bytes.Equal(data, again.Data()) {
		return true
	}
	from, to := stored.List(), again.List()
	if from.Len() != to.Len() {
		return from.Len() == 0 || to.Len() == 0 && string(stored.Data()) == "\x00" // an empty text
	}
	for i := range from.Len() {
		if !isStructKept(from.Struct(i), to.Struct(i)) { // Numbers and pointers can be read as structs, too.
			return false
		}
	}
	return true
}

func isStructKept(stored, again capnp.Struct) bool {
	const goNaN, usualNaN = 0x7ff8<<48 | 1, 0x7ff8 << 48
	for at := capnp.DataOffset(0); at < capnp.DataOffset(max(stored.Size().DataSize, again.Size().DataSize)); at++ {
		if stored.Uint8(at) != again.Uint8(at) && (at%8 != 0 || stored.Uint64(at) != goNaN || again.Uint64(at) != usualNaN) {
			return false
		}
	}
	for i := range stored.Size().PointerCount {
		from, err := stored.Ptr(i)
		if to, _ := again.Ptr(i); err != nil || !isKept(from, to) {
			return false
		}
	}
	return true
}
