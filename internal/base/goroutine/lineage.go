package goroutine

import (
	"bytes"
	"runtime"
	"runtime/debug"
	"strconv"
)

// CurrentID returns the number that stack traces show for the calling goroutine. Unlike a Handle, it is never reused,
// but it takes some microseconds to get.
func CurrentID() uint64 {
	var header [32]byte
	return numberAfter(header[:runtime.Stack(header[:], false)], "goroutine ")
}

// Lineage returns the CurrentID of the calling goroutine, and that of the one that started it, or 0.
func Lineage() (own, creator uint64) {
	stack := debug.Stack()
	_, origin, _ := bytes.Cut(stack, []byte("\ncreated by "))
	return numberAfter(stack, "goroutine "), numberAfter(origin, " in goroutine ")
}

func numberAfter(text []byte, prefix string) uint64 {
	_, rest, _ := bytes.Cut(text, []byte(prefix))
	if end := bytes.IndexAny(rest, " \n"); end >= 0 {
		rest = rest[:end]
	}
	n, _ := strconv.ParseUint(string(rest), 10, 64)
	return n
}
