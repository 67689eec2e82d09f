package sim

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/sim/simnet"
)

// linger is how long goroutines may run after a test. memberlist doesn't wait for its probes and exchanges.
const linger = 5 * time.Minute

// Run calls f in a new bubble. The test fails if goroutines remain afterward, or if the bubble is stuck: see watchdog.
func Run(t *testing.T, seed uint64, f func(*testing.T, *World)) {
	t.Helper()
	if machine.Bubble() != "" {
		t.Fatal("a simulation has its own synctest bubble: don't call it inside synctest.Test or another simulation")
	}
	if problem := run(t, seed, f); problem != "" {
		t.Fatal(problem)
	}
}

// run returns the problem that keeps the bubble from ending, if any.
func run(t *testing.T, seed uint64, f func(*testing.T, *World)) (problem string) {
	defer tuneRuntime()()
	d := newWatchdog()
	ended := make(chan string, 1)
	go func() { // A stuck bubble never returns, so the test's goroutine stays outside.
		problem := ""
		defer func() { ended <- problem }() // synctest.Test exits the goroutine after a failure.
		defer func() {
			r := recover()
			if r != nil && !strings.HasPrefix(fmt.Sprint(r), "deadlock:") {
				panic(r)
			}
			if r != nil {
				problem = "goroutines are still blocked after the test. Close the clients and vats that the test has made itself, " +
					"as with vatwork.Dial. Stop your own goroutines when their node stops, or with t.Context():\n\n" +
					describe(goroutinesOf(d.bubble()))
			}
		}()
		synctest.Test(t, func(t *testing.T) { inBubble(t, seed, d, f) })
	}()
	return d.watch(t, ended)
}

func inBubble(t *testing.T, seed uint64, d *watchdog, f func(*testing.T, *World)) {
	w := &World{Seed: seed, Network: simnet.New(seed), began: time.Now(), out: t.Output()}
	_, _, log := w.Boot(TestHost)
	end := machine.SetDefault(log)
	stop := d.start(w)
	go collectGarbage(t.Context())
	t.Cleanup(func() {
		w.Mute()
		stop()
		time.Sleep(linger)
		end()
	})
	f(t, w)
}
