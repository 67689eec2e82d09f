//go:build !(amd64 || arm64) || purego

package pool

const areGoroutinesReused = false

// CurrentGoroutine returns the calling goroutine.
func CurrentGoroutine() Goroutine { return Goroutine(GoroutineID()) }
