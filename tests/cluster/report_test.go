//go:build linux

package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
)

// A summary collects the measurements of the test.
type summary struct {
	*testing.T
	machine, load string
	rows          []string
	phases        []phaseCalls
}

func newSummary(t *testing.T) *summary {
	r := &summary{T: t, machine: fmt.Sprintf("%d cores", runtime.NumCPU()), load: "unknown"}
	if info, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		if m := modelName.FindSubmatch(info); m != nil {
			r.machine += " of " + string(m[1])
		}
	}
	if load, err := os.ReadFile("/proc/loadavg"); err == nil {
		r.load, _, _ = strings.Cut(string(load), " ")
	}
	return r
}

var modelName = regexp.MustCompile(`model name\s*: (.+)`)

type phaseCalls struct {
	title string
	*calls
}

// add adds a row. It also logs the row, because a large cluster takes a while.
func (r *summary) add(what, format string, args ...any) {
	r.Helper()
	result := fmt.Sprintf(format, args...)
	r.Logf("%s: %s", what, result)
	r.rows = append(r.rows, fmt.Sprintf("| %s | %s |", what, result))
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.1f s", d.Seconds()) }

// A spread has one value for each node. Its text shows their median and maximum.
type spread []float64

func (s *spread) add(value float64) { *s = append(*s, value) }

// String implements fmt.Stringer.
func (s spread) String() string {
	sorted := slices.Sorted(slices.Values(s))
	return fmt.Sprintf("%.3g (%.3g)", sorted[len(sorted)/2], sorted[len(sorted)-1])
}

const heading = `# A cluster of %[1]d hosts

Written by ` + "`LONG_TESTS=1 go test ./tests/cluster -timeout 1h -hosts %[1]d -phase %[2]v -report FILE`" + `.

Each host is a network namespace with a node in a process of its own. All share one machine: %[3]s, %[4]s/%[5]s, %[6]s.
Other programs ran there, too: its load average was %[7]s at the start. Where many nodes have to work at once, as after a start or a
partition, the times are those of the machine. A cluster whose hosts have cores of their own is faster.

Of values for each node the table has the median, and the maximum in brackets.

| what | result |
| --- | --- |
`

// print logs the report, and writes it to the file of the flag -report.
func (r *summary) print() {
	var b strings.Builder
	fmt.Fprintf(&b, heading, *hosts, *phase, r.machine, runtime.GOOS, runtime.GOARCH, runtime.Version(), r.load)
	b.WriteString(strings.Join(r.rows, "\n"))
	b.WriteString("\n\n| calls during | answered | failed | nothing found to call | no answer, or run twice | median | 99% | longest |\n" +
		"| --- | --- | --- | --- | --- | --- | --- | --- |\n")
	for _, p := range r.phases {
		fmt.Fprintf(&b, "| %s | %d | %d | %d | %d | %v | %v | %v |\n", p.title, p.answered, p.failed, p.notFound, len(p.violations), p.share(.5), p.share(.99), p.share(1))
	}
	for _, p := range r.phases {
		for _, cause := range slices.SortedFunc(maps.Keys(p.failures), func(a, b string) int {
			return cmp.Or(cmp.Compare(p.failures[b], p.failures[a]), cmp.Compare(a, b))
		}) {
			fmt.Fprintf(&b, "\n- %s: %d times %s", p.title, p.failures[cause], cause)
		}
	}
	r.Log("\n" + b.String())
	if *reportFile != "" {
		if err := os.WriteFile(*reportFile, []byte(b.String()+"\n"), 0o644); err != nil {
			r.Error(err)
		}
	}
}
