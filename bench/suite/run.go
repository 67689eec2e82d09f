package suite

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"time"
)

// Config says how to measure.
type Config struct {
	// Rounds is how often each subject is measured.
	Rounds int
	// For is how long each subject is measured in a round; 0 means a duration that keeps a bench under two minutes.
	// It does not apply to workloads, which run to their end.
	For time.Duration
	// Only, if not nil, selects subjects. It must match the text "What System" of a row. Only the bench actors applies it to
	// rows of memory.
	Only *regexp.Regexp
	// Many scales the loads of serving and idle, and the actor workloads. The standard size is 100,000.
	Many int
	// Profiles, if not "", is an existing directory for profiles of the processes of the bench actors.
	Profiles string
	// Progress receives a line for each step.
	Progress io.Writer
}

// A Bench prepares subjects.
type Bench struct {
	Name, What string
	seconds    float64 // default duration of the measurements
	setUp      func(context.Context, *benchRun)
}

// Benches has all benches, in the order of reports.
var Benches = []Bench{
	{"serving", "a service of four processes that streams reports; ratios are of CPU time, except with 64 KiB items", 60, setUpServing},
	{"calls", "a call with 16 bytes each way", 70, setUpCalls},
	{"deployed", "calls and messages on nodes: by name and to durable objects, with metrics and with traces", 70, setUpDeployed},
	{"overload", "calls that compute for 5 ms, one at a time, with a timeout of 250 ms", 60, setUpOverload},
	{"data", "calls with 64 KiB and 1 MiB each way, and a stream of 64 KiB pieces", 50, setUpData},
	{"chain", "foo, bar and creek, each called on the result of the previous one, which a third vat hosts", 40, setUpChain},
	{"handoff", "a capability of a third vat arrives, is called once, and is released", 50, setUpHandoff},
	{"savings", "one reference and its calls, with a handoff and through a proxy", 40, setUpSavings},
	{"scenario", "a promise, pipelined calls, a handoff under embargo, and every release", 15, setUpScenario},
	{"shortened", "a call through the introducer, one after the handoff, and a direct one", 40, setUpShortened},
	{"narrowed", "a call on a narrowed reference and on a plain one, after two handoffs", 15, setUpNarrowed},
	{"forward", "a call that the broker forwards to the host", 25, setUpForward},
	{"actors", "standard workloads, one-way messages, calls and spawning, beside protoactor-go", 50, setUpActors},
	{"local", "a call on an object of the same vat", 12, setUpLocal},
	{"idle", "reads, writes and messages for idle and for active durable objects, beside plain SQL", 90, setUpIdle},
	{"full", "reads and writes on nodes that are full of durable objects", 90, setUpFull},
}

// Run runs the bench and returns its rows.
func (b Bench) Run(ctx context.Context, cfg Config) (rows []Row, err error) {
	s := &benchRun{cfg: cfg, bench: b.Name}
	defer func() { err = errors.Join(err, s.Close()) }()
	s.report("setting up")
	if err := try(func() { b.setUp(ctx, s) }); err != nil {
		return nil, fmt.Errorf("%s: %w", b.Name, err)
	}
	if cfg.For == 0 {
		all := 1.2 * float64(max(len(s.subjects), 1)*cfg.Rounds) // a fifth more for the warm-up
		s.cfg.For = time.Duration(b.seconds / all * float64(time.Second))
	}
	if err := s.measure(ctx); err != nil {
		return nil, err
	}
	return s.rows(), nil
}

// A benchRun is one run of a bench: its peers, its subjects and its results.
type benchRun struct {
	cfg      Config
	bench    string
	subjects []*subject
	memory   []Row // memory of idle things
	ends     []func() error
}

// report writes a line about the progress.
func (s *benchRun) report(text string, args ...any) {
	fmt.Fprintf(s.cfg.Progress, s.bench+": "+text+"\n", args...)
}

// atEnd registers f to run in Close.
func (s *benchRun) atEnd(f func() error) { s.ends = append(s.ends, f) }

// Close runs the functions of atEnd in reverse order, and forgets them.
func (s *benchRun) Close() error {
	var errs []error
	for _, f := range slices.Backward(s.ends) {
		errs = append(errs, f())
	}
	s.ends = nil
	return errors.Join(errs...)
}

// measure runs the rounds. It measures the subjects of a comparison one right after the other, because the speed of the
// machine may change.
func (s *benchRun) measure(ctx context.Context) error {
	sortByGroup(s.subjects, func(x *subject) Row { return x.row })
	for n := range s.cfg.Rounds {
		s.report("round %d of %d, %d subjects", n+1, s.cfg.Rounds, len(s.subjects))
		for i := range s.subjects {
			x := s.subjects[(i+n)%len(s.subjects)] // each round begins with another subject
			if x.err == nil {
				x.err = x.measureWithRestarts(ctx, s.cfg.For, func(err error) { s.report("%s has failed, and restarts: %v", x.row.What(), err) })
			}
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
		}
	}
	return nil
}

func (s *benchRun) rows() []Row {
	rows := s.memory
	for _, x := range s.subjects {
		if x.err != nil {
			x.row.Error = x.err.Error()
			rows = append(rows, x.row)
			continue
		}
		if x.row.Offered > 0 {
			rows = append(rows, summarizeOffered(x.row, x.rounds))
			continue
		}
		rows = append(rows, summarize(x.row, x.rounds).per(max(x.per, 1)))
	}
	compare(rows)
	return rows
}
