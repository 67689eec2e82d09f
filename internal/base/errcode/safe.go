package errcode

import (
	"errors"
	"fmt"
	"reflect"
)

const maxWrapped = 10_000 // errors that a program's error wraps; beyond: it is replaced, because it may wrap itself

var errProbe = errors.New("no error matches this one")

// Safe returns err, an error of the program, if its methods can be called. If one panics, as those of a nil pointer do, Safe
// returns an error with the code Panicked. The runtime examines errors on its own goroutines, where a panic would end the process.
func Safe(err error) (safe error) {
	if err == nil {
		return nil
	}
	defer func() {
		reason, v := recover(), reflect.ValueOf(err)
		switch {
		case reason == nil:
		case v.Kind() == reflect.Pointer && v.IsNil():
			safe = With(fmt.Errorf("the error is a nil %v: return nil itself in place of a nil pointer", v.Type()), Panicked)
		default:
			safe = With(fmt.Errorf("a method of the error %v panicked: %w", v.Type(), PanicValue(reason)), Panicked)
		}
	}()
	if left := maxWrapped; !probe(err, &left) {
		return fmt.Errorf("the error %T wraps itself, or over %d others", err, maxWrapped)
	}
	_ = err.Error()
	return err
}

// probe calls the optional methods of err and of the errors that it wraps. It reports false if there are more than left.
func probe(err error, left *int) bool {
	if *left--; *left < 0 {
		return false
	}
	if x, ok := err.(interface{ Is(error) bool }); ok {
		x.Is(errProbe)
	}
	if x, ok := err.(interface{ As(any) bool }); ok {
		x.As(new(refusal))
	}
	if x, ok := err.(interface{ Detail() (uint64, []byte) }); ok {
		x.Detail()
	}
	if x, ok := err.(interface{ Trace() string }); ok {
		x.Trace()
	}
	switch x := err.(type) {
	case interface{ Unwrap() error }:
		return probe(x.Unwrap(), left)
	case interface{ Unwrap() []error }:
		for _, inner := range x.Unwrap() {
			if !probe(inner, left) {
				return false
			}
		}
	}
	return true
}
