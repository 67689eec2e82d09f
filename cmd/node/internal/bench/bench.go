package bench

import (
	"cmp"
	"context"
	"fmt"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/control/benchmark"
)

// Output receives lines while a benchmark runs. They can contain text from other nodes.
type Output struct {
	Log  func(line string) // what is being measured
	Step func(line string) // the table of a sweep
}

// A runner is the state of a call of Run.
type runner struct {
	opts   Options
	result *Result
	run    benchmark.RunServer
	out    Output

	// These are false if the recipient's release lacks the method. See benchmark.capnp for what else it lacks then.
	hasUsage, hasProgress bool
}

// Run measures what opts ask for, by calling the recipient's run. After an error, the result has the figures so far.
func Run(ctx context.Context, run benchmark.RunServer, nodes Nodes, opts Options, out Output) (*Result, error) {
	b := &runner{opts: opts, result: NewResult(nodes), run: run, out: out}
	err := b.measureMode(ctx)
	return b.result, err
}

// measureMode measures what the options ask for, and sets the answer.
func (b *runner) measureMode(ctx context.Context) (err error) {
	if err := b.checkNodes(ctx); err != nil {
		return err
	}
	if b.opts.load.Steps > 0 {
		if outdated, err := b.prepareChains(ctx); err != nil || outdated != "" {
			return cmp.Or(err, fmt.Errorf("%s runs an earlier release, which has no chains: upgrade it, or leave out --steps", outdated))
		}
	}
	switch {
	case b.opts.sweep:
		b.result.answer, err = b.measureCapacity(ctx)
	case b.opts.compares:
		b.result.answer, err = b.measureSavings(ctx)
	case b.opts.load.Offered > 0:
		b.result.answer, err = b.measureAtRate(ctx)
	default:
		b.result.answer, err = b.measurePlain(ctx)
	}
	return err
}

// checkNodes refuses a mode that one of the nodes can't do.
func (b *runner) checkNodes(ctx context.Context) error {
	used, err := b.usage(ctx)
	b.hasUsage = exc.TypeOf(err) != exc.Unimplemented
	if err == nil {
		_, err = b.run.Progress(ctx)
		b.hasProgress = err == nil
	}
	const advice = "upgrade it, or make another node the recipient"
	switch {
	case err != nil && exc.TypeOf(err) != exc.Unimplemented:
		return err
	case !b.hasUsage && (b.opts.sweep || b.opts.compares || b.opts.load.Offered > 0 || b.opts.load.Callers > earlierMaxCallers):
		return fmt.Errorf("%s runs an earlier release, which has no --sweep, --size, --calls or --rate, and at most %d callers: %s",
			b.result.Recipient, earlierMaxCallers, advice)
	case !b.hasProgress && b.opts.load.Calls == 0:
		return fmt.Errorf("%s runs an earlier release, which completes no handoff with --calls 0: %s", b.result.Recipient, advice)
	case !b.hasUsage:
		b.result.note("%s runs an earlier release, which doesn't measure P99.9 and MAX.", b.result.Recipient)
	case b.opts.compares && !used[introducerNode].Known:
		return fmt.Errorf("%s doesn't report its bytes and CPU time, because it runs an earlier release or hides its activity: "+
			"choose another --introducer", b.result.Introducer)
	}
	if !b.hasProgress {
		b.result.note("%s runs an earlier release, so any references that went through the introducer count as handoffs.", b.result.Recipient)
	}
	return nil
}

func (b *runner) logf(format string, args ...any) { b.out.Log(fmt.Sprintf(format, args...)) }
