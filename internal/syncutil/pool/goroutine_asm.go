//go:build (amd64 || arm64) && !purego

package pool

const areGoroutinesReused = true

// CurrentGoroutine returns the calling goroutine. It is the address of the runtime's descriptor, which never moves. Nothing
// is read from there, so this doesn't depend on the version of Go.
func CurrentGoroutine() Goroutine
