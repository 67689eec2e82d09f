//go:build !(amd64 || arm64) || purego

package pool

import (
	"bytes"
	"runtime"
	"strconv"
)

const areGoroutinesReused = false

// CurrentGoroutine returns the calling goroutine. It is the number in "goroutine 7 [running]:", which takes some
// microseconds to get.
func CurrentGoroutine() Goroutine {
	var header [32]byte
	n, _ := strconv.ParseUint(string(bytes.Fields(header[:runtime.Stack(header[:], false)])[1]), 10, 64)
	return Goroutine(n)
}
