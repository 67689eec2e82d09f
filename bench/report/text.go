package report

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/vatwork/vatwork/bench/suite"
	"github.com/vatwork/vatwork/bench/systems"
)

// Text writes one table for each bench, for a terminal. That of handoffs comes after its answer.
func Text(w io.Writer, rows []suite.Row) error {
	for _, b := range byBench(rows) {
		var table strings.Builder
		table.WriteString(handoffAnswer(b.rows))
		fmt.Fprintf(&table, "%s: %s\n", b.Name, b.What)
		t := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
		for _, line := range cells(b.rows) {
			fmt.Fprintln(t, strings.Join(line, "\t")) // with its empty cells: a short line would end the columns for the lines below it
		}
		_ = t.Flush() // A strings.Builder takes everything.
		for line := range strings.Lines(table.String()) {
			if _, err := fmt.Fprintln(w, strings.TrimRight(line, " \n")); err != nil {
				return err
			}
		}
	}
	return nil
}

// handoffAnswer returns what Vatwork's handoffs cost over TLS, which nodes use, or "" if rows don't say.
func handoffAnswer(rows []suite.Row) string {
	measured := map[string]suite.Row{}
	for _, r := range rows {
		if r.Bench == "handoff" && r.Transport == "tls" && r.Error == "" && r.System != systems.VatworkCluster.Name { // It has no proxied calls to compare with.
			measured[r.Case+", "+r.Mode] = r
		}
	}
	var text strings.Builder
	if r, ok := measured["handoff, x64"]; ok {
		fmt.Fprintf(&text, "%.0f handoffs per second over TLS, 64 at a time: p50 %.0f µs, p99 %.0f µs\n", r.Rate, r.P50, r.P99)
	}
	if r, ok := measured["handoff, serial"]; ok {
		fmt.Fprintf(&text, "Alone, a handoff and its first call take %.0f µs.\n", r.P50)
	}
	if direct, proxied := measured["call, serial"].P50, measured["proxied call, serial"].P50; direct > 0 && proxied > 0 {
		fmt.Fprintf(&text, "Later calls take %.0f µs directly, and %.0f µs if proxied.\n", direct, proxied)
	}
	if text.Len() > 0 {
		text.WriteString("To measure your own cluster, run: vatnode bench handoff --help\n\n")
	}
	return text.String()
}

// Markdown replaces the text between these marks.
const (
	beginMark = "<!-- results -->"
	endMark   = "<!-- end of results -->"
)

// Markdown returns page with new results between its marks: a table for each bench. machine describes the
// origin of the results. plots is the folder of the plots relative to the page; if it is "", the page shows no plots.
func Markdown(page string, rows []suite.Row, machine, plots string) (string, error) {
	before, rest, ok := strings.Cut(page, beginMark)
	_, after, ok2 := strings.Cut(rest, endMark)
	if !ok || !ok2 {
		return "", fmt.Errorf("the page lacks the marks %q and %q, between which results go", beginMark, endMark)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s%s\n\nMeasured on %s.\n", before, beginMark, machine)
	for _, x := range byBench(rows) {
		fmt.Fprintf(&b, "\n### %s: %s\n\n", x.Name, x.What)
		if plots != "" && len(x.plotted()) > 0 {
			fmt.Fprintf(&b, "![%s](%s/%s)\n\n", x.Name, plots, x.plotFile())
		}
		writeTable(&b, cells(x.rows))
	}
	b.WriteString("\n" + endMark + after)
	return b.String(), nil
}

// writeTable writes a Markdown table. The first line is its heading.
func writeTable(b *strings.Builder, table [][]string) {
	for i, line := range table {
		fmt.Fprintf(b, "| %s |\n", strings.Join(line, " | "))
		if i == 0 {
			fmt.Fprintf(b, "|%s\n", strings.Repeat(" --- |", len(line)))
		}
	}
}
