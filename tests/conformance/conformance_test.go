package conformance

import (
	"context"
	"flag"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sync/errgroup"

	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
)

var (
	cellsFlag  = flag.String("cells", "", "run only the cells that have these `values`, such as 'kept file|shared host-stops'")
	everyFlag  = flag.Bool("every", false, "run every cell that -cells matches, instead of those that cover pairs or triples")
	pairsFlag  = flag.Bool("pairs", false, "cover each pair of values for each guarantee, instead of for one of them")
	listedFlag = flag.Bool("listed", false, "run only the cells that failing.txt lists")
	whyFlag    = flag.Bool("why", false, "print the violations of listed cells, too")
	updateFlag = flag.Bool("update", false, "make failing.txt agree with the cells that run")
)

// attempts is how often a listed cell must pass before its fault counts as fixed. Some faults need a certain schedule.
const attempts = 20

func TestMain(m *testing.M) {
	_ = flag.Set("nodetest.quiet", "true") // The workloads cause panics and dead letters, and account for them.
	m.Run()
}

func TestGuarantees(t *testing.T) {
	known := readList(t)
	var mu sync.Mutex
	failed := map[set]bool{}
	if *updateFlag {
		t.Cleanup(func() { known.update(cover(3), failed).write(t) })
	}
	cells := selectCells(t, known)
	quick := eachValueOnce(cells)
	inParallel(cells, func(cell set) {
		t.Run(strings.ReplaceAll(cell.String(), " ", ","), func(t *testing.T) {
			if !isSelecting() && !slices.Contains(quick, cell) {
				longtests.Extra(t)
			}
			defer func() {
				if t.Failed() {
					t.Logf("To run this cell alone:\n    go test ./tests/conformance -run TestGuarantees -cells '%v'", cell)
				}
			}()
			isListed := known.has(cell)
			violations := simulate(t, cell, isListed || *updateFlag)
			for i := 1; i < attempts && isListed && violations == ""; i++ {
				violations = simulate(t, cell, true)
			}
			if violations == "" && isListed && !*updateFlag {
				t.Errorf("the cell passes: take it out of %s, by hand or with -update", listFile)
			}
			if violations != "" && (*whyFlag || *updateFlag && !isListed) {
				fmt.Printf("%v\n\t%s\n", cell, strings.ReplaceAll(violations, "\n", "\n\t"))
			}
			mu.Lock()
			defer mu.Unlock()
			failed[cell] = violations != ""
		})
	})
}

// TestCanceledLookupsDontProlongStop runs a cell that no pair covers. Its client gives up lookups while a node is asking
// the name's holder, which then waits for the release of the results. Most schedules have such a lookup.
func TestCanceledLookupsDontProlongStop(t *testing.T) {
	longtests.Extra(t)
	for range 5 {
		simulate(t, kept|pool|balanced|fresh|message|do|client|instrumented|slow|allStop, false)
	}
}

// TestJointStopEndsWithItsWork runs a cell in which nodes wait for each other so long that they survey their work only once a
// second. Agreeing that all are idle takes several rounds, which must not wait that long.
func TestJointStopEndsWithItsWork(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	for range longtests.Pick(2, 10) {
		simulate(t, kept|actor|balanced|held|call|method|remote|instrumented|longGrace|lengthy|allStop, false)
	}
}

// TestStopServesEachSender stops the node of each kind of sender while that is at work. The pairs mostly combine the two with
// a stuck receiver or no grace period, where the stop may report a loss.
func TestStopServesEachSender(t *testing.T) {
	longtests.Extra(t)
	for kind := range senderKind.except(goroutine).values() {
		for _, rest := range []string{
			"actor find held call remote prompt sender-stops",
			"actor plain held call local prompt host-stops",
			"shared at fresh message local prompt host-stops",
		} {
			pattern, err := parsePattern("kept defaults default-grace " + rest)
			if err != nil {
				t.Fatal(err)
			}
			cell := pattern &^ senderKind.except(kind)
			if cell.has(reminder|handler, message) { // They are refused a one-way message to a durable object.
				cell = cell&^message | call
			}
			t.Run(strings.ReplaceAll(cell.String(), " ", ","), func(t *testing.T) { simulate(t, cell, false) })
		}
	}
}

// simulateAll runs each cell as a subtest.
func simulateAll(t *testing.T, cells []set, option func(*world)) {
	inParallel(cells, func(cell set) {
		t.Run(strings.ReplaceAll(cell.String(), " ", ","), func(t *testing.T) { simulate(t, cell, false, option) })
	})
}

// variantCells returns the cells for a variant of the suite, which has further rules. They cover each pair of values for each
// guarantee. Unless a flag selects among them, reduce does.
func variantCells(t *testing.T, further []rule, reduce func([]set) []set) []set {
	pattern, err := parsePattern(*cellsFlag)
	if err != nil {
		t.Fatal("-cells: ", err)
	}
	if pattern.size() == len(dimensions) || *everyFlag {
		return slices.DeleteFunc(product(pattern), func(cell set) bool { return exclusion(cell, further...) != "" })
	}
	cells := cover(2, further...)
	if !*pairsFlag && *cellsFlag == "" {
		return reduce(cells)
	}
	return slices.DeleteFunc(cells, func(cell set) bool { return !pattern.matches(cell) })
}

// inParallel calls run for each cell. With t.Parallel, the timelines of all cells would stay in memory until the end, and
// slow down the garbage collections that each simulation forces.
func inParallel(cells []set, run func(set)) {
	var running errgroup.Group
	running.SetLimit(runtime.GOMAXPROCS(0))
	for _, cell := range cells {
		running.Go(func() error { run(cell); return nil })
	}
	_ = running.Wait()
}

// isSelecting reports whether a flag selects the cells.
func isSelecting() bool { return *pairsFlag || *listedFlag || *everyFlag || *cellsFlag != "" }

// eachValueOnce returns the cells that have a value that no earlier cell has.
func eachValueOnce(cells []set) []set {
	var seen set
	return slices.DeleteFunc(slices.Clone(cells), func(cell set) bool {
		isCovered := cell&^seen == 0
		seen |= cell
		return isCovered
	})
}

func selectCells(t *testing.T, known list) []set {
	pattern, err := parsePattern(*cellsFlag)
	if err != nil {
		t.Fatal("-cells: ", err)
	}
	var cells []set
	if isCell := pattern.size() == len(dimensions); isCell && exclusion(pattern) != "" {
		t.Fatal("-cells: the cell is excluded, because ", exclusion(pattern))
	} else if isCell || *everyFlag {
		cells = product(pattern)
	} else if !longtests.Enabled() && !isSelecting() {
		cells = thin(cover(2))
		if testing.Short() {
			cells = eachValueOnce(cells)
		}
	} else {
		cells = slices.DeleteFunc(cover(longtests.Pick(2, 3)), func(cell set) bool { return !pattern.matches(cell) })
	}
	if len(cells) == 0 {
		t.Fatalf("-cells: no cell of this run has the values %v: try -every", pattern)
	}
	return slices.DeleteFunc(cells, func(cell set) bool { return *listedFlag && !known.has(cell) })
}

// simulate runs a cell's workload, and returns its violations. They fail the test, unless mayFail is set.
func simulate(t *testing.T, cell set, mayFail bool, options ...func(*world)) (violations string) {
	var w *world
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		w = newWorld(ctx, t, sim, cell)
		for _, option := range options {
			option(w)
		}
		workloads[cell&guarantee.all](w)
		if violations = w.verdict(); violations != "" && !mayFail {
			t.Error(violations)
		} else if violations != "" {
			t.Log(violations)
		}
	})
	if w != nil && !t.Failed() { // A failed simulation may still be running.
		w.forget()
	}
	return violations
}
