package sim

import (
	"fmt"
	"regexp"
	"runtime"
	"strings"

	"github.com/vatwork/vatwork/internal/base/osutil/machine"
)

// A goroutine is one entry of runtime.Stack.
type goroutine struct {
	id    string
	state string // such as "chan receive (durable)"
	trace string
}

var (
	header = regexp.MustCompile(`^goroutine (\d+) [^[]*\[([^,\]]*)`)
	noise  = regexp.MustCompile(`(?m)\([^()]*\)$| \+0x[0-9a-f]+.*$| in goroutine \d+$`)
)

func currentGoroutine() string {
	var trace [128]byte
	return string(header.FindSubmatch(trace[:runtime.Stack(trace[:], false)])[1])
}

// goroutinesOf returns the goroutines of a bubble, except for the one that runs its timers.
func goroutinesOf(bubble string) (all []goroutine) {
	dump := make([]byte, 1<<20)
	for {
		if n := runtime.Stack(dump, true); n < len(dump) {
			dump = dump[:n]
			break
		}
		dump = make([]byte, 4*len(dump))
	}
	for trace := range strings.SplitSeq(string(dump), "\n\n") {
		first, frames, _ := strings.Cut(trace, "\n")
		if m := header.FindStringSubmatch(first); m != nil && machine.BubbleOf([]byte(first)) == bubble && !strings.HasPrefix(m[2], "synctest.Run") {
			all = append(all, goroutine{m[1], m[2], frames})
		}
	}
	return all
}

// frames returns the stack without arguments and offsets.
func (g goroutine) frames() string { return noise.ReplaceAllString(strings.TrimSpace(g.trace), "") }

func (g goroutine) holdsClock() bool { return !strings.Contains(g.state, "(durable)") }
func (g goroutine) isSleeping() bool { return strings.HasPrefix(g.state, "sleep") }
func (g goroutine) isInIO() bool     { return strings.HasPrefix(g.state, "IO wait") }
func (g goroutine) isInLock() bool   { return strings.Contains(g.state, "Mutex") }

// isActive reports whether g can go on by itself.
func (g goroutine) isActive() bool {
	isBlocked := !g.holdsClock() || g.isInIO() || g.isInLock() ||
		strings.HasPrefix(g.state, "chan ") || strings.HasPrefix(g.state, "select") || strings.HasPrefix(g.state, "sync.")
	return !isBlocked
}

const maxDescribed = 10

// describe prints the stacks of goroutines, equal ones once.
func describe(all []goroutine) string {
	var distinct []goroutine
	counts := map[goroutine]int{}
	for _, g := range all {
		g.id, g.trace = "", g.frames()
		if counts[g]++; counts[g] == 1 {
			distinct = append(distinct, g)
		}
	}
	var text strings.Builder
	for _, g := range distinct[:min(len(distinct), maxDescribed)] {
		fmt.Fprintf(&text, "%d x goroutine [%s]:\n%s\n\n", counts[g], g.state, g.trace)
	}
	if more := len(distinct) - maxDescribed; more > 0 {
		fmt.Fprintf(&text, "and %d other stacks", more)
	}
	return strings.TrimSpace(text.String())
}
