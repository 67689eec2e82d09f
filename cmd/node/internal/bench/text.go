package bench

import (
	"fmt"
	"strings"
	"text/tabwriter"
)

// title returns the beginning of the line above a table.
func (res *Result) title() string {
	return fmt.Sprintf("%s gets objects of %s from %s", res.Recipient, res.Host, res.Introducer)
}

// fallbackText returns a sentence for the end of a headline, if references of its operation weren't handed off.
func (res *Result) fallbackText() string {
	if res.Fallbacks == 0 {
		return ""
	}
	all := res.Fallbacks
	for _, r := range res.Rows {
		if r.op == res.Rows[0].op {
			all += r.Count
		}
	}
	return fmt.Sprintf(" %d of %d references went through the introducer, %s, and don't count as handoffs.", res.Fallbacks, all, res.Introducer)
}

// headline ends the first line of an answer.
func (res *Result) headline(text string) string {
	if res.Fallbacks > 0 {
		text = strings.TrimSuffix(text, ".") + "." + res.fallbackText()
	}
	return text + "\n"
}

// percentiles returns the end of a sentence about the row's rate.
func (r Row) percentiles() string {
	if r.Count == 0 {
		return ""
	}
	return fmt.Sprintf(": p50 %s, p99 %s", latency(r.P50), latency(r.P99))
}

// flaw says why no conclusion can be drawn from the row, or returns "".
func (r Row) flaw() string {
	if r.Limit == "" && r.Fallbacks > 0 {
		return "not all references were handed off"
	}
	return r.Limit
}

// cpuText returns the line with each node's CPU time for one operation, if that was measured.
func (res *Result) cpuText(row Row) string {
	if row.CPU == nil {
		return ""
	}
	var each []string
	for i, name := range res.names() {
		text := "unknown"
		if us, ok := row.CPU[name]; ok {
			text = latency(us)
		}
		each = append(each, fmt.Sprintf("%s (%s) %s", name, []string{"recipient", "introducer", "host"}[i], text))
	}
	if row.Fallbacks > 0 && !row.op.IsChain() {
		return "CPU time per reference: " + strings.Join(each, ", ") + "\n"
	}
	return "CPU time per " + row.noun() + ": " + strings.Join(each, ", ") + "\n"
}

// noun returns what a sweep or a schedule counts.
func (l load) noun() string {
	if l.op.IsChain() {
		return "chain"
	}
	return "handoff"
}

// work describes what is done with each reference.
func (l load) work() string {
	size := counted(int64(l.Size), "byte", "bytes")
	switch {
	case l.op.IsChain():
		return fmt.Sprintf("a pipelined chain of %s (%s in the last)", stepsText(l.Steps), size)
	case l.Calls == 0:
		return "no call"
	}
	return callsText(l.Calls) + " of " + size
}

func callsText(n uint16) string   { return counted(int64(n), "call", "calls") }
func stepsText(n uint8) string    { return counted(int64(n), "step", "steps") }
func callersText(n uint16) string { return counted(int64(n), "caller", "callers") }

func counted(n int64, one, several string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", several)
}

// timesHeading is the heading of the columns of times.
const timesHeading = "PER SECOND\tP50\tP99\tP99.9\tMAX"

// times returns the cells that all tables have.
func (r Row) times() string {
	cells := []string{perSecond(r.Rate)}
	for _, us := range []float64{r.P50, r.P99, r.P999, r.Max} {
		if us == 0 {
			cells = append(cells, "-")
			continue
		}
		cells = append(cells, latency(us))
	}
	return strings.Join(cells, "\t")
}

// aligned aligns the tab-separated cells of text.
func aligned(text string) string {
	var out strings.Builder
	table := tabwriter.NewWriter(&out, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, text)
	_ = table.Flush() // A strings.Builder takes everything.
	return out.String()
}

func perSecond(rate float64) string {
	if rate < 10 {
		return fmt.Sprintf("%.2f", rate)
	}
	return fmt.Sprintf("%.0f", rate)
}

// latency formats a number of microseconds.
func latency(us float64) string {
	switch {
	case us < 1000:
		return fmt.Sprintf("%.0f µs", us)
	case us < 1e6:
		return fmt.Sprintf("%.1f ms", us/1000)
	}
	return fmt.Sprintf("%.2f s", us/1e6)
}
