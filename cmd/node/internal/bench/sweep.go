package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3/exc"
)

// sweepGain is the least growth over two doublings that continues a sweep. A single doubling would be too easy to disturb.
const sweepGain = 1.05

// measureCapacity doubles the callers, and prints each step as it ends. It returns the headline, which follows the steps.
func (b *runner) measureCapacity(ctx context.Context) (string, error) {
	b.printStep(fmt.Sprintf("%s, and makes %s on each:", b.result.title(), b.opts.load.work()))
	b.printStep("CALLERS\t" + timesHeading + "\tPER SECOND, LOG SCALE")
	why, err := b.sweepSteps(ctx)
	valid := slices.DeleteFunc(slices.Clone(b.result.Rows), func(r Row) bool { return r.flaw() != "" })
	if len(valid) == 0 {
		return "", cmp.Or(err, errors.New(why+b.result.fallbackText()))
	}
	best := fastest(valid)
	b.result.lead(best)
	b.result.CapacityCallers = best.Callers
	what := "Capacity:"
	if b.result.SweepEndedBy != "throughput" {
		what = "Capacity: at least"
	}
	headline := fmt.Sprintf("%s %s %ss per second, with %s%s", what, perSecond(best.Rate), best.noun(), callersText(best.Callers), best.percentiles())
	return "\n" + b.result.headline(headline) + b.result.cpuText(best) + why + "\n", err
}

// sweepSteps adds the rows, and returns a sentence that says why they end.
func (b *runner) sweepSteps(ctx context.Context) (string, error) {
	const limitText = "A limit of the runtime ended the sweep, so the step with %s doesn't count: %s."
	l := b.opts.load
	for l.Callers = 1; ; l.Callers = min(2*l.Callers, b.opts.load.Callers) {
		row, err := b.measureWithUsage(ctx, l)
		if exc.TypeOf(err) == exc.Overloaded { // Its text names the limit.
			b.result.SweepEndedBy, b.result.SweepLimit = "limit", err.Error()
			return fmt.Sprintf(limitText, callersText(l.Callers), b.result.SweepLimit), nil
		}
		if err != nil {
			return "The sweep is incomplete.", err
		}
		b.result.add(row)
		b.printStep(fmt.Sprintf("%d\t%s\t%s", row.Callers, row.times(), rateBar(row.Rate, b.result.Rows[0].Rate)))
		earlier := b.result.Rows[:max(len(b.result.Rows)-2, 0)]
		switch {
		case row.Limit != "":
			b.result.SweepEndedBy, b.result.SweepLimit = "limit", row.Limit
			return fmt.Sprintf(limitText, callersText(l.Callers), b.result.SweepLimit), nil
		case row.Fallbacks > 0:
			b.result.SweepEndedBy = "through_introducer"
			return fmt.Sprintf("The step with %s ended the sweep, and doesn't count: %s.", callersText(l.Callers), row.flaw()), nil
		case len(earlier) > 0 && fastest(b.result.Rows).Rate < sweepGain*fastest(earlier).Rate:
			b.result.SweepEndedBy = "throughput"
			return "The sweep ended because throughput stopped growing.", nil
		case l.Callers == b.opts.load.Callers:
			b.result.SweepEndedBy = "callers"
			return fmt.Sprintf("The sweep ended at %s, the most that --callers and --size allow.", callersText(l.Callers)), nil
		}
	}
}

func fastest(rows []Row) Row {
	return slices.MaxFunc(rows, func(a, b Row) int { return cmp.Compare(a.Rate, b.Rate) })
}

// printStep prints a line of the sweep. Its tab-separated cells have fixed widths, because later lines are still unknown.
func (b *runner) printStep(line string) {
	var text string
	for i, cell := range strings.Split(line, "\t") {
		text += fmt.Sprintf("%-*s", []int{9, 12, 10, 10, 10, 10, 0}[i], cell)
	}
	b.out.Step(text)
}

// rateBar draws a rate on a logarithmic scale, which begins at half of the first step's rate. The capacity is still
// unknown, so the scale ends at a rate that no node is likely to exceed.
func rateBar(rate, first float64) string {
	const width, highest = 48, 200_000
	if rate == 0 {
		return ""
	}
	least := min(first, highest) / 2
	return strings.Repeat("█", int(max(1, math.Round(width*math.Log(rate/least)/math.Log(highest/least)))))
}
