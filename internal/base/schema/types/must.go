package types

import (
	"iter"
	"math"

	"capnproto.org/go/capnp/v3"
)

// A failure is an error in a schema. Any part of a schema can cause one, so it is passed by a panic.
type failure struct{ error }

// Recover returns the error of Fail or Must. Defer it.
func Recover(err *error) {
	switch r := recover().(type) {
	case nil:
	case failure:
		*err = r.error
	default:
		panic(r)
	}
}

// Fail ends the function that has deferred Recover, unless err is nil.
func Fail(err error) {
	if err != nil {
		panic(failure{err})
	}
}

// Must returns v. It fails like Fail.
func Must[T any](v T, err error) T {
	Fail(err)
	return v
}

// Each yields the elements of a list in a schema. It fails like Fail.
func Each[T ~capnp.StructKind](l capnp.StructList[T], err error) iter.Seq2[int, T] {
	Fail(err)
	return func(yield func(int, T) bool) {
		for i := range Length(l) {
			if !yield(i, l.At(i)) {
				return
			}
		}
	}
}

// Length returns the length of a list in a schema. All lists except the nodes are indexed by 16-bit
// numbers. A damaged list whose elements have no size can claim any length, even a negative one.
func Length(list interface{ Len() int }) int { return max(0, min(list.Len(), math.MaxUint16+1)) }
