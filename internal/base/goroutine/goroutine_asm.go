//go:build (amd64 || arm64) && !purego

package goroutine

import (
	"math/bits"
	"runtime"
	"slices"
)

const areGoroutinesReused = true

// Current returns the calling goroutine. It is the address of the runtime's descriptor, which never moves.
func Current() Handle

// Identity is for g, the calling goroutine. Later goroutines reuse its slot, but not its serial number, which is its CurrentID. That
// is 0 if the descriptor doesn't have it.
func (g Handle) Identity() (slot uintptr, serial uint64) {
	return uintptr(g), g.ID()
}

// ID returns the number that stack traces give g, or 0 if that is unknown. g may be another goroutine than the caller.
func (g Handle) ID() uint64 {
	if idOffset == 0 {
		return 0
	}
	return wordAt(uintptr(g) + idOffset)
}

// wordAt reads a goroutine's descriptor, which the runtime never frees.
func wordAt(address uintptr) uint64

var idOffset = findIDOffset()

// findIDOffset searches the descriptors of two goroutines for their IDs, so it doesn't depend on the version of Go. The offset has been
// between 144 and 168 for years, and a descriptor has about 400 bytes.
func findIDOffset() uintptr {
	const words = 32
	found := make(chan uint32, 2) // a bit for each word that has the ID
	for range cap(found) {
		go func() {
			id, matches := CurrentID(), uint32(0)
			for i := range uintptr(words) {
				if wordAt(uintptr(Current())+8*i) == id {
					matches |= 1 << i
				}
			}
			found <- matches
		}()
	}
	first, second := <-found, <-found
	if matches := first & second; bits.OnesCount32(matches) == 1 {
		return 8 * uintptr(bits.TrailingZeros32(matches))
	}
	return 0
}

// IsLockedToThread reports whether the calling goroutine has called runtime.LockOSThread more often than UnlockOSThread.
func IsLockedToThread() bool {
	return lockOffset != 0 && wordAt(uintptr(Current())+lockOffset) != 0
}

var lockOffset = findLockOffset()

// findLockOffset searches a goroutine's descriptor for the word that is zero unless it is locked, and then points to its thread.
// Another word always points there. It returns 0 if it finds none.
func findLockOffset() uintptr {
	const words = 40
	found := make(chan uintptr)
	go func() {
		read := func() (all [words]uint64) {
			for i := range all {
				all[i] = wordAt(uintptr(Current()) + 8*uintptr(i))
			}
			return all
		}
		before := read()
		runtime.LockOSThread()
		locked := read()
		runtime.UnlockOSThread()
		after, offset := read(), uintptr(0)
		for i, word := range locked {
			if word != 0 && before[i] == 0 && after[i] == 0 && slices.Contains(locked[:i], word) {
				offset = 8 * uintptr(i)
			}
		}
		found <- offset
	}()
	return <-found
}
