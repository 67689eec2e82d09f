package capnpbugs

// A sync.Mutex doesn't know its holder, but the stacks of all goroutines show whether it has one. Delete this file with locked_promise.go.

import (
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// These are prefixes of function names. Only the lockers lock a promise before its results arrive.
var (
	deepLockers = []string{capnpModule + ".(*Future).Client", reflect.TypeFor[Promise]().PkgPath() + ".(*Promise).withLock"}

	// The other lockers call nothing but lockHelpers while they hold the lock.
	lockers     = append([]string{capnpModule + ".Client.SendCall", capnpModule + ".(*Answer).Pipeline", capnpModule + ".(*Promise).Resolve"}, deepLockers...)
	lockHelpers = []string{"runtime.", "sync.", "sync/", "internal/", capnpModule + "/util/sync/mutex.", capnpModule + ".(*promiseState)."}
)

// census holds the result of the latest dump of all stacks. A dump stops the world, so all promises share it.
var census struct {
	sync.Mutex
	number atomic.Uint64
	size   int // of a buffer that was large enough
	stuck  map[uint64]bool
}

// isStuck reports whether a census after the given one proves that a goroutine waits for a promise's lock that has no holder.
func isStuck(goroutine, after uint64) bool {
	census.Lock()
	defer census.Unlock()
	for census.number.Load() == after {
		stacks := make([]byte, max(census.size, runtime.NumGoroutine()<<10))
		if n := runtime.Stack(stacks, true); n < len(stacks) {
			census.stuck, census.size = stuckIn(string(stacks[:n])), 2*n
			census.number.Add(1)
		} else {
			census.size = 2 * n
		}
	}
	return census.stuck[goroutine]
}

// stuckIn returns the goroutines that are asleep at the lock of a promise. Stacks don't say of which, so it returns none if any goroutine may
// hold such a lock, or is about to get one.
func stuckIn(stacks string) map[uint64]bool {
	stuck := map[uint64]bool{}
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		stack, _, _ = strings.Cut(stack, "\ncreated by ")
		lines := strings.Split(stack, "\n")
		header, frames := lines[0], slices.DeleteFunc(lines[1:], func(line string) bool { return startsWith(line, "\t") || startsWith(line, lockHelpers...) })
		isInLocker := len(frames) > 0 && startsWith(frames[0], lockers...)
		switch {
		case isInLocker && strings.Contains(header, " [sync.Mutex.Lock"):
			stuck[goroutineOf(header)] = true
		case isInLocker, slices.ContainsFunc(frames, func(frame string) bool { return startsWith(frame, deepLockers...) }):
			return nil
		}
	}
	return stuck
}

// goroutineOf returns the number in a stack's header.
func goroutineOf(stack string) uint64 {
	id, _ := strconv.ParseUint(strings.Fields(stack)[1], 10, 64)
	return id
}

func startsWith(s string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(s, prefix) })
}
