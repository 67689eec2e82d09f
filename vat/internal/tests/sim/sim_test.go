package sim

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

var (
	seeds  = flag.Int("sim.seeds", 0, "how many seeds to run; 0: 10, or 40 in long tests")
	first  = flag.Uint64("sim.first", 1, "the first of them")
	seed   = flag.Uint64("sim.seed", 0, "run this one alone")
	repeat = flag.Int("sim.repeat", 1, "how often to run each")
	freely = flag.Bool("sim.free", false, "run seeds too whose turns run as the scheduler says: they do not replay, and meet races of go-capnp's")
	traced = flag.Bool("sim.trace", false, "print every message")

	patience = flag.Duration("sim.patience", time.Minute, "for one run")
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestSim(t *testing.T) {
	for _, seed := range chosenSeeds(t) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runSeed(t, newPlan(seed)) })
	}
}

// chosenSeeds returns the seeds that the flags ask for.
func chosenSeeds(t *testing.T) []uint64 {
	capnpbugs.SkipIfOff(t)
	from, n := *first, uint64(*seeds)
	switch {
	case *seed > 0:
		from, n = *seed, 1
	case n == 0:
		n = longtests.Pick[uint64](10, 40)
	}
	var run []uint64
	for i := range n {
		if *freely || *seed > 0 || !newPlan(from+i).free {
			run = append(run, from+i)
		}
	}
	t.Logf("seeds %v", run)
	return run
}

// runSeed runs one seed. If the run does not end, runSeed prints all stacks: synctest does not
// notice goroutines that wait for a mutex forever.
func runSeed(t *testing.T, p plan) {
	seed := p.seed
	t.Logf("again: go test ./vat/internal/tests/sim -run %s -sim.seed %d -v; %+v", t.Name(), seed, p)
	if !p.free {
		// With one processor, the order within a moment depends almost only on the seed.
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	watchdog := time.AfterFunc(time.Duration(*repeat)**patience, func() {
		buf := make([]byte, 1<<22)
		fmt.Fprintf(os.Stderr, "seed %d hangs\n%s\n", seed, buf[:runtime.Stack(buf, true)])
		os.Exit(2)
	})
	defer watchdog.Stop()
	for range *repeat {
		run(t, p)
	}
}
