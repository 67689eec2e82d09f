package nodetest

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/internal/sim/memdb"
	"github.com/vatwork/vatwork/saved/database"
)

var (
	seedFlag = flag.Uint64("nodetest.seed", 0, "run each simulation with this `seed`, or begin with it if -nodetest.runs is set")
	runsFlag = flag.Uint64("nodetest.runs", 0, "run each simulation that uses Chaos or Rand with this `number` of seeds (default 10)")

	objectFlag  = flag.String("nodetest.object", "", "show only faults and the events of the object with this `name`, such as room/plans")
	quietFlag   = flag.Bool("nodetest.quiet", false, "don't list the panics, dead letters, and failing messages and reminders of simulations that pass")
	verboseFlag = flag.Bool("nodetest.verbose", false, "show the whole timeline, with each commit, failed call and log line")
)

const defaultRuns = 10

// A Simulation is a [Cluster] in virtual time, with a network and a database that can fail. Its methods identify nodes
// and clients by name, which survives restarts. It is safe for concurrent use.
type Simulation struct {
	*Cluster
	world    *sim.World
	database *memdb.Server
	history  *history
	rand     *rand.Rand
	isRandom *atomic.Bool   // the test depends on its seed
	tasks    sync.WaitGroup // dismantle crashed nodes

	mu       sync.Mutex // guards the fields below
	programs []*program // in the order of their first start
	clients  []string
	folders  map[string]string // the current copy of a data directory, by its original path
	copies   int
	rounds   uint64 // calls of Chaos
}

// Simulate runs f in a [testing/synctest] bubble, where nodes and clients use a simulated network. Time is virtual: it
// jumps ahead whenever all goroutines are blocked, so time.Sleep fires every timer, reminder and expiry on the way, and a
// quiet minute takes a fraction of a second.
//
// f runs as a subtest. If it uses [Simulation.Chaos] or [Simulation.Rand], it runs once for each of the seeds 1 to 10, up to
// the first failure. The test flags -nodetest.seed and -nodetest.runs select other seeds. A failure prints a timeline, and
// the command that repeats its seed. A seed fixes the faults and their times, but not the scheduling of goroutines, so a
// rare failure may take several runs.
//
// The timeline has the faults, what the program logs with a node's logger, and the first failed call or warning of each kind
// after each fault. The flag -nodetest.verbose adds all others, Vatwork's routine log, and the activations, moves and commits of
// durable objects. -nodetest.object shows all of that for one object.
//
// The test fails if a node dies of an escalated failure, unless the test gets that error from Node.Run or Vat.Err. Other
// panics and dead letters don't fail it, but are listed when f returns. So are the messages and reminders of durable objects
// that are still failing then.
//
// Virtual time stands still while a goroutine waits for a mutex, a real socket or a channel from outside of f. The test then
// fails with that goroutine's stack. It also fails if f waits in one place for an hour without time.Sleep, or leaves
// goroutines behind.
func Simulate(t *testing.T, f func(t *testing.T, sim *Simulation)) {
	t.Helper()
	if machine.Bubble() != "" {
		t.Fatal("nodetest.Simulate has its own synctest bubble: don't call it inside synctest.Test or Simulate")
	}
	runs := *runsFlag
	if runs == 0 && *seedFlag == 0 {
		runs = defaultRuns
	}
	var isRandom atomic.Bool
	for i := range max(runs, 1) {
		seed, hasRun := max(*seedFlag, 1)+i, false
		ok := t.Run(fmt.Sprint("seed=", seed), func(sub *testing.T) {
			hasRun = true
			defer func() {
				if sub.Failed() {
					fmt.Fprintf(sub.Output(), "The simulation failed with seed %d. To run it again:\n    %s\n", seed, command(t, seed))
				}
			}()
			folder := makeFolder(sub)
			sim.Run(sub, seed, func(t *testing.T, w *sim.World) { simulate(t, w, folder, &isRandom, f) })
		})
		if !ok || hasRun && !isRandom.Load() {
			return
		}
	}
}

// command returns the command line that repeats a seed of a test.
func command(t *testing.T, seed uint64) string {
	pkg := "."
	if info, ok := debug.ReadBuildInfo(); ok && strings.HasSuffix(info.Path, ".test") {
		pkg = strings.TrimSuffix(info.Path, ".test")
	}
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	return fmt.Sprintf("go test %s -run '%s' -nodetest.seed=%d", pkg, strings.ReplaceAll(pattern, "'", "."), seed)
}

func simulate(t *testing.T, w *sim.World, folder string, isRandom *atomic.Bool, f func(*testing.T, *Simulation)) {
	s := &Simulation{
		Cluster: &Cluster{t: t, folder: folder, clock: clock.New()}, world: w, database: memdb.New(w.Seed),
		rand: rand.New(&lockedSource{source: rand.NewPCG(w.Seed, 0)}), isRandom: isRandom, folders: map[string]string{},
		history: newHistory(),
	}
	if *objectFlag != "" {
		w.Select(*objectFlag)
	} else if !*verboseFlag {
		w.SetBrief()
	}
	s.Cluster.sim = s
	t.Cleanup(s.end)
	if err := s.allow(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if r := recover(); r != nil { // A panic would end the process before the seed is printed.
			t.Errorf("panic: %v\n\n%s", r, debug.Stack())
		}
		time.Sleep(time.Nanosecond) // lets the local messages that are under way run
		w.Notef("the test has ended")
		s.history.report(t)
		if n := w.Omitted(); n > 0 {
			fmt.Fprintf(t.Output(), "The timeline omits %d routine or repeated lines. To follow one object, add -nodetest.object=NAME; for all lines, -nodetest.verbose.\n", n)
		}
		if t.Failed() {
			w.Mute() // The failure stays at the end of the timeline.
		}
		s.heal()
	}()
	f(t, s)
}

// end stops the nodes that are still running.
func (s *Simulation) end() {
	s.heal()
	for _, p := range s.allPrograms() {
		p.busy <- struct{}{} // waits for a restart, and prevents further ones
	}
	for _, p := range slices.Backward(s.running()) {
		s.finish(p)
	}
	s.tasks.Wait()
	s.checkDeaths()
	s.runHeldHooks()

	// The test's functions may hold references, which lead back to s. Go never frees a cycle with a finalizer.
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.programs {
		p.setup, p.set = nil, nil
	}
}

// Rand returns a source of random numbers that depends only on the seed. It is safe for concurrent use, but goroutines
// that share it get their numbers in no fixed order.
func (s *Simulation) Rand() *rand.Rand {
	s.isRandom.Store(true)
	return s.rand
}

type lockedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}

// A Database is a node's connection to the simulation's shared database. Use it in place of package postgres, for
// saved.ServeOptions.Shared and saved.Options.Shared. It has the same default timeouts.
type Database interface {
	database.SlotDatabase
	database.SharedDatabase
}

// Database connects a node to the shared database. The connection breaks for good if the node crashes.
func (s *Simulation) Database(n *vatwork.Node) Database {
	p := s.processOf(n)
	return s.database.Connect(p.name, p.machine.HasCrashed)
}
