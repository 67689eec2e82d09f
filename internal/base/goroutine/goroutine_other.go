//go:build !(amd64 || arm64) || purego

package goroutine

const areGoroutinesReused = false

// Current returns the calling goroutine.
func Current() Handle { return Handle(CurrentID()) }

// Identity is for g, the calling goroutine. Later goroutines reuse its slot, but not its serial number.
func (g Handle) Identity() (slot uintptr, serial uint64) { return uintptr(g%(1<<16)) + 1, uint64(g) }

// ID returns the number that stack traces give g.
func (g Handle) ID() uint64 { return uint64(g) }

// IsLockedToThread can't tell without the goroutine's descriptor.
func IsLockedToThread() bool { return false }
