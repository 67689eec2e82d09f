// Command schedules runs tests under many goroutine schedules, and prints the command that repeats each failure.
//
//	go run ./internal/testutil/schedules [flags] PACKAGE [flags of the test]
//	go run ./internal/testutil/schedules -run TestMoveKeepsOrder -n 500 ./tests/stop
//	go run ./internal/testutil/schedules -run TestSim ./tests/campaign -nodetest.seed={}
//
// It builds the package's tests with a patched copy of Go's runtime, which takes minutes the first time. Each test then
// runs once for each seed, in a process of its own. In the test's flags, {} stands for the seed. Tests inherit only
// the variable LONG_TESTS, so those that need other programs, such as PostgreSQL, are skipped.
//
// The patched runtime runs one goroutine at a time. Each channel operation, select, go statement, mutex operation and typed
// atomic is a step, at which the seed may delay the goroutine behind others. It may also stall the goroutine: put it to
// sleep, so that a round trip overtakes it. A test that expects exact virtual times needs -stall=0. The seed also decides
// the order of maps, the results of math/rand and crypto/rand, and the times of garbage collections.
//
// A seed repeats a simulation (a test in a synctest bubble) exactly, given the same source, version of Go and flags. Tests with
// real clocks, sockets or child processes get the delays, but don't repeat exactly. No schedule shows weak memory ordering
// or a race between two plain accesses: those need the race detector.
//
// The exit status is 1 if a test fails, 2 for other errors, and 77 if the patches don't match the installed Go.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// options are the command's flags and arguments.
type options struct {
	run, skip      string
	first          schedule
	count, workers int
	onlySimulated  bool
	shrink         bool
	verbose        bool
	cpu, timeout   time.Duration
	pkg            string
	testFlags      []string
}

const defaultStall = time.Millisecond

var errFailed = errors.New("some tests have failed")

func main() {
	o, err := parse(os.Args[1:])
	if err == nil {
		err = o.execute(os.Stdout)
	}
	if err == nil || errors.Is(err, flag.ErrHelp) {
		return
	}
	fmt.Fprintln(os.Stderr, "schedules:", err)
	switch {
	case errors.Is(err, errFailed):
		os.Exit(1)
	case errors.Is(err, errUnsupported):
		os.Exit(77)
	}
	os.Exit(2)
}

func parse(args []string) (*options, error) {
	o, flags := &options{}, flag.NewFlagSet("schedules", flag.ContinueOnError)
	flags.StringVar(&o.run, "run", "^Test", "run the tests that match this `pattern`, as go test does")
	flags.StringVar(&o.skip, "skip", "^$", "skip the top-level tests that match this `pattern`")
	flags.BoolVar(&o.onlySimulated, "simulations", false, "skip a test if its first run starts no synctest bubble")
	flags.IntVar(&o.count, "n", 20, "the `number` of schedules for each test, up to its first failure")
	flags.DurationVar(&o.cpu, "cpu", 0, "leave a test once its runs have used this much CPU time (default: no limit)")
	flags.Uint64Var(&o.first.seed, "seed", 1, "the first seed")
	flags.DurationVar(&o.first.stall, "stall", defaultStall, "the longest stall")
	flags.BoolVar(&o.shrink, "shrink", false, "after a failure, find a step whose delay turns a pass into a failure")
	flags.Uint64Var(&o.first.until, "until", 0, "delay no goroutine after this `step`")
	flags.Uint64Var(&o.first.trace, "trace", 0, "print each step from this `step` on, with its goroutine and stack")
	flags.BoolVar(&o.verbose, "v", false, "print the output of runs that pass, too")
	flags.IntVar(&o.workers, "p", runtime.GOMAXPROCS(0), "the `number` of processes that run at once")
	flags.DurationVar(&o.timeout, "timeout", 10*time.Minute, "fail a run that takes this long, and print its stacks")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	if flags.NArg() == 0 {
		return nil, errors.New("usage: schedules [flags] PACKAGE [flags of the test]")
	}
	if o.count < 1 || o.workers < 1 || o.timeout <= 0 || o.first.stall < 0 {
		return nil, errors.New("-n, -p and -timeout must be positive, and -stall must not be negative")
	}
	o.pkg, o.testFlags = flags.Arg(0), flags.Args()[1:]
	return o, nil
}

// execute builds the tests, runs them, and reports on each.
func (o *options) execute(out io.Writer) error {
	skip, err := regexp.Compile(o.skip)
	if err != nil {
		return fmt.Errorf("-skip: %w", err)
	}
	b, err := newBinary(o.pkg, o.testFlags, o.timeout)
	if err != nil {
		return err
	}
	defer b.remove()
	top, subtests, hasSubtests := strings.Cut(o.run, "/")
	names, err := b.list(top)
	if err != nil {
		return err
	}
	var searches []*search
	for _, name := range names {
		if skip.MatchString(name) {
			continue
		}
		s := &search{options: o, binary: b, name: name, pattern: "^" + name + "$"}
		if hasSubtests {
			s.pattern += "/" + subtests
		}
		searches = append(searches, s)
	}
	if len(searches) == 0 {
		return fmt.Errorf("no test of %s matches -run and -skip", o.pkg)
	}

	// Several tests run side by side, and a single one shares its seeds among the workers.
	var group errgroup.Group
	var mu sync.Mutex // guards out and failed
	failed := false
	group.SetLimit(o.workers)
	for _, s := range searches {
		group.Go(func() error {
			report, ok, err := s.try(max(1, o.workers/len(searches)))
			mu.Lock()
			defer mu.Unlock()
			fmt.Fprint(out, report)
			failed = failed || !ok
			return err
		})
	}
	if err := group.Wait(); err != nil || !failed {
		return err
	}
	return errFailed
}
