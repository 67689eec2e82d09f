package sim

import (
	"runtime/pprof"
	"strconv"
	"strings"
)

// countWakeups returns a number that grows whenever the test's goroutine of a simulation stops blocking. Stacks can't tell
// one long wait from a loop of short ones, so this uses the block profile. That is costly, and only begins with the first call.
func countWakeups() (n int) {
	startBlockProfile()
	var profile strings.Builder
	_ = pprof.Lookup("block").WriteTo(&profile, 1) // A Builder doesn't fail.
	for record := range strings.SplitSeq(profile.String(), "\n\n") {
		// A record begins with "CYCLES COUNT @ ADDRESSES", and goes on with its stack.
		head, stack, _ := strings.Cut(record, " @ ")
		if fields := strings.Fields(head); len(fields) > 0 && strings.Contains(stack, "/sim.inBubble+") {
			count, _ := strconv.Atoi(fields[len(fields)-1])
			n += count
		}
	}
	return n
}
