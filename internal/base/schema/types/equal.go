package types

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/bitlist"
)

// Equal reports whether two pointers lead to equal values that can be read. Unlike capnp.Equal, it compares the elements of lists
// of Bool, and not only their lengths.
func Equal(a, b capnp.Ptr) bool {
	isEqual, err := capnp.Equal(a, b)
	return err == nil && isEqual && hasSameBits(a, b)
}

// hasSameBits compares the lists of Bool in two values of the same shape.
func hasSameBits(a, b capnp.Ptr) bool {
	x, y := a.List(), b.List()
	for i := range x.Len() {
		if s := x.Struct(i); s.IsValid() {
			if !hasSameBitsIn(s, y.Struct(i)) {
				return false
			}
		} else if bitlist.At(x, i) != bitlist.At(y, i) {
			return false
		}
	}
	return hasSameBitsIn(a.Struct(), b.Struct())
}

func hasSameBitsIn(a, b capnp.Struct) bool {
	for i := range a.Size().PointerCount {
		x, xErr := a.Ptr(i)
		y, yErr := b.Ptr(i)
		if xErr != nil || yErr != nil || !hasSameBits(x, y) {
			return false
		}
	}
	return true
}
