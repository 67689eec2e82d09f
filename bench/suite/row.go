package suite

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// A Row is the result of one subject. Times are in microseconds.
type Row struct {
	Bench     string `json:"bench"`
	System    string `json:"system"`
	Transport string `json:"transport"`
	Mode      string `json:"mode"`      // "serial", "x64" for 64 callers, "idle", "cold"
	Case      string `json:"case"`      // distinguishes the operations of a bench; "" if it has only one
	Processes int    `json:"processes"` // number of processes that take part

	Micros   float64   `json:"us_per_op"` // wall time divided by the number of operations
	Least    float64   `json:"us_per_op_min"`
	Most     float64   `json:"us_per_op_max"`
	Each     []float64 `json:"us_per_op_each,omitempty"` // the value of each round
	P50      float64   `json:"p50_us"`                   // median latency of one operation
	P99      float64   `json:"p99_us"`
	Rate     float64   `json:"ops_per_s"`
	Allocs   float64   `json:"allocs_per_op"`                  // of all processes together
	CPU      float64   `json:"cpu_us_per_op"`                  // of all processes together
	Traffic  float64   `json:"traffic_bytes_per_op,omitempty"` // that Vatwork's bare vats have sent and received
	Peak     float64   `json:"peak_bytes,omitempty"`           // peak resident memory of a workload, of all processes together
	Bytes    float64   `json:"bytes_each,omitempty"`           // memory of one idle thing; then the other numbers are 0
	Busiest  float64   `json:"busiest,omitempty"`              // what the busiest node has, divided by the average; then the other numbers are 0
	Rounds   int       `json:"rounds"`
	Measured int       `json:"ops"` // operations in all rounds

	// Offered is the rate of calls in the bench overload. Such a row has only Rate and the latencies, of answers in time.
	Offered float64 `json:"offered_per_s,omitempty"`
	// ComparesCPU says that Ratios compares CPU time, because the wall time depends on pauses or on the number of cores.
	ComparesCPU bool      `json:"compares_cpu,omitempty"`
	eachCPU     []float64 // of each round

	// Ratios compares the row with the other systems in its group, by their names: see Over.
	Ratios map[string]float64 `json:"ratios"`
	// Restarts counts the rounds that failed, and were repeated on new processes. The numbers leave them out.
	Restarts int `json:"restarts,omitempty"`
	// Error says why the subject failed. A failed subject has no numbers.
	Error string `json:"error,omitempty"`
}

// What describes the subject without naming the system.
func (r Row) What() string {
	what := r.Mode
	if r.Transport != "none" {
		what = fmt.Sprintf("%s, %s, %d process", r.Transport, r.Mode, r.Processes)
		if r.Processes > 1 {
			what += "es"
		}
	}
	if r.Case == "" {
		return what
	}
	return r.Case + ", " + what
}

// group returns what rows have in common that are compared with each other, because only their systems differ.
func (r Row) group() string { return r.Bench + ": " + r.What() }

// A round has the measurements of one subject over a series of operations.
type round struct {
	Usage     usage           `json:"usage"`
	Wall      time.Duration   `json:"wall,omitempty"`
	Latencies []time.Duration `json:"latencies,omitempty"` // one for each operation
	Peak      int64           `json:"peak,omitempty"`      // peak resident memory in bytes
}

func micros(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

// summarize returns row with the medians of the rounds. There must be at least one round, and none may be empty.
func summarize(row Row, rounds []round) Row {
	var p50, p99, allocs, cpu, traffic, peak []float64
	for _, r := range rounds {
		ops := len(r.Latencies)
		slices.Sort(r.Latencies)
		row.Measured += ops
		row.Each = append(row.Each, micros(r.Wall)/float64(ops))
		p50 = append(p50, micros(r.Latencies[(ops-1)*50/100]))
		p99 = append(p99, micros(r.Latencies[(ops-1)*99/100]))
		allocs = append(allocs, float64(r.Usage.Mallocs)/float64(ops))
		traffic = append(traffic, float64(r.Usage.Traffic)/float64(ops))
		peak = append(peak, float64(r.Peak))
		cpu = append(cpu, micros(r.Usage.CPU)/float64(ops))
	}
	row.Micros, row.Least, row.Most = median(row.Each), slices.Min(row.Each), slices.Max(row.Each)
	row.P50, row.P99, row.Allocs, row.CPU = median(p50), median(p99), median(allocs), median(cpu)
	row.Rate, row.Traffic, row.Peak = 1e6/row.Micros, median(traffic), median(peak)
	row.Rounds, row.eachCPU = len(rounds), cpu
	return row
}

// per returns r for one of the n operations that each measured one consists of. Its latencies are then averages.
func (r Row) per(n int) Row {
	for _, x := range []*float64{&r.Micros, &r.Least, &r.Most, &r.P50, &r.P99, &r.Allocs, &r.CPU, &r.Traffic} {
		*x /= float64(n)
	}
	for i := range r.Each {
		r.Each[i] /= float64(n)
	}
	r.Rate, r.Measured = r.Rate*float64(n), r.Measured*n
	return r
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// Over returns the time of an operation of r, divided by the time of other. It is the median of the ratios in each
// round: if the machine becomes slower from round to round, both times change, but not their ratio.
func (r Row) Over(other Row) float64 {
	ratios := make([]float64, len(r.Each))
	for i := range ratios {
		ratios[i] = r.Each[i] / other.Each[i]
		if r.ComparesCPU && other.eachCPU[i] > 0 {
			ratios[i] = r.eachCPU[i] / other.eachCPU[i]
		}
	}
	return median(ratios)
}

// compare sets the ratios, and sorts the rows by group.
func compare(rows []Row) {
	for i := range rows {
		r := &rows[i]
		r.Ratios = map[string]float64{}
		for _, peer := range rows {
			if peer.group() == r.group() && peer.System != r.System && peer.Bytes > 0 {
				r.Ratios[peer.System] = r.Bytes / peer.Bytes
			}
			if peer.group() == r.group() && peer.System != r.System && peer.Micros > 0 && r.Micros > 0 {
				r.Ratios[peer.System] = r.Over(peer)
			}
		}
	}
	sortByGroup(rows, func(r Row) Row { return r })
}

// sortByGroup sorts subjects or rows so that each group is together.
func sortByGroup[T any](all []T, row func(T) Row) {
	first := map[string]int{}
	for i, x := range all {
		if _, ok := first[row(x).group()]; !ok {
			first[row(x).group()] = i
		}
	}
	slices.SortStableFunc(all, func(a, b T) int { return cmp.Compare(first[row(a).group()], first[row(b).group()]) })
}
