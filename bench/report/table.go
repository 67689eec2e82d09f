package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vatwork/vatwork/bench/suite"
)

// columns has the heading of each column, and the function that returns its cells.
var columns = []struct {
	head string
	of   func(suite.Row) string
}{
	{"what", suite.Row.What},
	{"system", system},
	{"µs/op", func(r suite.Row) string { return micros(r.Micros) }},
	{"least–most", func(r suite.Row) string { return micros(r.Least) + "–" + micros(r.Most) }},
	{"p50", func(r suite.Row) string { return micros(r.P50) }},
	{"p99", func(r suite.Row) string { return micros(r.P99) }},
	{"op/s", func(r suite.Row) string { return fmt.Sprintf("%.0f", r.Rate) }},
	{"allocs", func(r suite.Row) string { return fmt.Sprintf("%.0f", r.Allocs) }},
	{"CPU µs", func(r suite.Row) string { return micros(r.CPU) }},
	{"peak MiB", peak},
	{"× raw", func(r suite.Row) string { return ratio(r, "raw") }},
	{"× C++", func(r suite.Row) string { return ratio(r, "c++") }},
	{"× go-capnp", func(r suite.Row) string { return ratio(r, "go-capnp") }},
	{"× gRPC", func(r suite.Row) string { return ratio(r, "grpc") }},
	{"× protoactor", func(r suite.Row) string { return ratio(r, "protoactor-go") }},
	{"× vatwork", func(r suite.Row) string { return ratio(r, "vatwork") }},
}

func system(r suite.Row) string {
	if r.Restarts > 0 {
		return fmt.Sprintf("%s (failed rounds: %d)", r.System, r.Restarts)
	}
	return r.System
}

func micros(us float64) string {
	switch {
	case us >= 100:
		return fmt.Sprintf("%.0f", us)
	case us >= 10:
		return fmt.Sprintf("%.1f", us)
	}
	return fmt.Sprintf("%.2f", us)
}

func peak(r suite.Row) string {
	if r.Peak == 0 {
		return ""
	}
	return fmt.Sprintf("%.0f", r.Peak/(1<<20))
}

func ratio(r suite.Row, to string) string {
	if x, ok := r.Ratios[to]; ok {
		return fmt.Sprintf("%.2f", x)
	}
	return ""
}

// cells returns the table of one bench, beginning with the heading. If a row has only an error, the size of an idle
// thing, or the share of the busiest node, the third column shows it, and the later ones are empty.
func cells(rows []suite.Row) [][]string {
	if hasOfferedLoad(rows) {
		return loadCells(rows)
	}
	if isSavings(rows) {
		return savingsCells(rows)
	}
	var head []string
	for _, c := range columns {
		head = append(head, c.head)
	}
	table := [][]string{head}
	for _, r := range rows {
		line := make([]string, len(columns))
		for i, c := range columns {
			switch {
			case i < 2:
				line[i] = c.of(r)
			case r.Error != "":
				line[2], _, _ = strings.Cut("failed: "+r.Error, "\n")
			case r.Bytes > 0 && !strings.HasPrefix(c.head, "×"):
				line[2] = fmt.Sprintf("%.0f bytes", r.Bytes)
			case r.Busiest > 0:
				line[2] = fmt.Sprintf("%.2f × the average", r.Busiest)
			default:
				line[i] = c.of(r)
			}
		}
		table = append(table, line)
	}
	return table
}

// results are the rows of a bench.
type results struct {
	suite.Bench
	rows []suite.Row
}

// byBench returns the results of each bench that has any.
func byBench(rows []suite.Row) (all []results) {
	for _, b := range suite.Benches {
		of := slices.DeleteFunc(slices.Clone(rows), func(r suite.Row) bool { return r.Bench != b.Name })
		if len(of) > 0 {
			all = append(all, results{b, of})
		}
	}
	return all
}
