package soak

import (
	"cmp"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
)

// A Result holds the counts of a run.
type Result struct {
	Options
	Account    // of all processes: only its counts
	Faults     map[string]int
	Restarts   map[string]int
	Start, End map[string]Account
}

func newResult(o Options) Result {
	return Result{Options: o, Account: Account{Failed: map[string]uint64{}}, Faults: map[string]int{}, Restarts: map[string]int{}}
}

// add adds the account of a process.
func (r *Result) add(a Account) {
	r.Calls += a.Calls
	for cause, n := range a.Failed {
		r.Failed[cause] += n
	}
	r.Handoffs.Accepted += a.Handoffs.Accepted
	r.Handoffs.Vine += a.Handoffs.Vine
	r.Handoffs.Broken += a.Handoffs.Broken
	r.Violations = append(r.Violations, a.Violations...)
}

// maxNewGoroutines is how many more goroutines a process may have at the end than at the start.
// Idle sessions need some.
const maxNewGoroutines = 16

// finish adds the accounts of all processes at the end, when nothing may be left.
func (r *Result) finish(accounts map[string]Account) {
	r.End = accounts
	for name, a := range accounts {
		r.add(a)
		if !a.Tables.Empty() {
			r.Violations = append(r.Violations, fmt.Sprintf("%s has table entries at the end: %+v", name, a.Tables))
		}
		if was := r.Start[name].Goroutines; a.Goroutines > was+maxNewGoroutines {
			r.Violations = append(r.Violations, fmt.Sprintf("%s has %d goroutines, and had %d", name, a.Goroutines, was))
		}
	}
}

// Markdown returns the result as two tables.
func (r *Result) Markdown() string {
	var text strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&text, format+"\n", args...) }
	line("Three processes with %d workers each, for %v, on %d cores (%s/%s, %s).",
		r.Workers, r.For, runtime.NumCPU(), runtime.GOOS, runtime.GOARCH, runtime.Version())
	line("")
	line("| event | count |")
	line("| --- | --- |")
	line("| calls answered | %d |", r.Calls)
	for _, cause := range byCount(r.Failed) {
		line("| calls failed: %s | %d |", cause, r.Failed[cause])
	}
	line("| handoffs: accepted by the host | %d |", r.Handoffs.Accepted)
	line("| handoffs: failed, calls go through the introducer | %d |", r.Handoffs.Vine)
	line("| handoffs: failed, the capability broke | %d |", r.Handoffs.Broken)
	for _, kind := range slices.Sorted(maps.Keys(r.Faults)) {
		line("| %s | %d |", kind, r.Faults[kind])
	}
	line("| violations: calls out of order, twice, wrong or unanswered; entries or goroutines left | %d |", len(r.Violations))
	line("")
	line("| process | restarts | heap in use, start and end, MiB | resident, MiB | goroutines | table entries at the end |")
	line("| --- | --- | --- | --- | --- | --- |")
	for _, name := range slices.Sorted(maps.Keys(r.End)) {
		a, b := r.Start[name], r.End[name]
		t := b.Tables
		line("| %s | %d | %.1f, %.1f | %.0f, %.0f | %d, %d | %d |", name, r.Restarts[name], a.HeapMB, b.HeapMB, a.RSSMB, b.RSSMB,
			a.Goroutines, b.Goroutines, t.Questions+t.Answers+t.Imports+t.Exports+t.Embargoes+t.Provisions+t.Promises)
	}
	for _, v := range r.Violations {
		line("\n- %s", v)
	}
	return text.String()
}

// byCount returns the keys of m, the highest count first.
func byCount(m map[string]uint64) []string {
	return slices.SortedFunc(maps.Keys(m), func(a, b string) int {
		return cmp.Or(cmp.Compare(m[b], m[a]), cmp.Compare(a, b))
	})
}
