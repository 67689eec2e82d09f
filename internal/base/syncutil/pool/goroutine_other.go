//go:build !(amd64 || arm64) || purego

package pool

const areGoroutinesReused = false

// CurrentGoroutine returns the calling goroutine.
func CurrentGoroutine() Goroutine { return Goroutine(GoroutineID()) }

// Identity is for g, the calling goroutine. Later goroutines reuse its slot, but not its serial number.
func (g Goroutine) Identity() (slot uintptr, serial uint64) { return uintptr(g%(1<<16)) + 1, uint64(g) }

// ID returns the number that stack traces give g.
func (g Goroutine) ID() uint64 { return uint64(g) }

// isLockedToThread can't tell without the goroutine's descriptor.
func isLockedToThread() bool { return false }
