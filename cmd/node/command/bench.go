package command

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/vatwork/vatwork/internal/control/benchmark"
)

// A handoffBench is a run of vatnode bench handoff, and what it prints. Times are in microseconds.
type handoffBench struct {
	Recipient  string `json:"recipient"`
	Introducer string `json:"introducer"`
	Host       string `json:"host"`

	// These are those of the row for handoffs with all callers.
	Rate float64 `json:"handoffs_per_s"`
	P50  float64 `json:"p50_us"`
	P99  float64 `json:"p99_us"`

	Rows []benchRow `json:"rows"`

	callers uint16
	each    time.Duration
}

type benchRow struct {
	Operation string  `json:"operation"`
	Callers   uint16  `json:"callers"`
	Count     uint64  `json:"count"`
	Rate      float64 `json:"per_s"`
	P50       float64 `json:"p50_us"`
	P99       float64 `json:"p99_us"`
}

// benchOperations has the name of each benchmark.Operation.
var benchOperations = []string{"handoff", "direct call", "proxied call"}

func newBenchCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "bench", Short: "Benchmark a cluster"}
	group(cmd)
	cmd.AddCommand(newBenchHandoffCommand())
	return cmd
}

func newBenchHandoffCommand() *cobra.Command {
	var b handoffBench
	cmd := withJSON(newQuery(&cobra.Command{
		Use:   "handoff",
		Short: "Measure handoffs between three nodes",
		Long: `Measures handoffs between three cluster members. The local node (--data) asks --introducer for references to objects
on --host, calls each one once, and releases it. It then measures direct and proxied calls. Every call sends 16 bytes
each way over TLS.

The benchmark puts all three nodes under load, and cleans up even if it is interrupted. Without --introducer and
--host, it starts three processes on this machine.`,
		Example: "  vatnode bench handoff --data alice --introducer bob --host carol\n  vatnode bench handoff",
	}, func(ctx context.Context, q *query, _ []string) error { return b.run(ctx, q) }))
	ofCluster := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case b.callers == 0 || b.callers > benchmark.MaxCallers:
			return fmt.Errorf("--callers %d: want 1 to %d", b.callers, benchmark.MaxCallers)
		case b.each <= 0 || b.each > benchmark.MaxDuration:
			return fmt.Errorf("--for %v: want more than zero, and at most %v", b.each, benchmark.MaxDuration)
		case b.Introducer != "" && b.Host != "":
			return ofCluster(cmd, args)
		case b.Introducer != "" || b.Host != "" || cmd.Flags().Changed("data"):
			return errors.New("give --introducer and --host to measure your cluster, or none of them and no --data to start three processes here")
		}
		return failed(b.runLocally(cmd.Context(), queryOf(cmd)))
	}
	cmd.Flags().StringVar(&b.Introducer, "introducer", "", "the `member` that hands the references off")
	cmd.Flags().StringVar(&b.Host, "host", "", "the `member` that hosts the objects")
	cmd.Flags().Uint16Var(&b.callers, "callers", 64, "number of concurrent operations")
	cmd.Flags().DurationVar(&b.each, "for", 2*time.Second, "how long to measure each row")
	for _, flag := range []string{"introducer", "host"} {
		_ = cmd.RegisterFlagCompletionFunc(flag, completeBy(suggestMembers)) // fails only for an unknown flag
	}
	return cmd
}

func (b *handoffBench) run(ctx context.Context, q *query) error {
	run, err := b.prepare(ctx, q)
	if err != nil {
		return explain(err, "one of the three nodes runs an earlier version, which has no benchmark")
	}
	defer run.Release()
	modes := []uint16{b.callers, 1}
	if b.callers == 1 {
		modes = modes[:1]
	}
	for op, name := range benchOperations {
		for _, callers := range modes {
			fmt.Fprintf(q.log, "vatnode: measuring %d of %d: %ss, %d at a time\n", len(b.Rows)+1, len(benchOperations)*len(modes), name, callers)
			if _, err := measure(ctx, q, run, op, callers, b.each/10); err != nil { // to warm up
				return err
			}
			row, err := measure(ctx, q, run, op, callers, b.each)
			if err != nil {
				return err
			}
			b.Rows = append(b.Rows, row)
		}
	}
	b.Rate, b.P50, b.P99 = b.Rows[0].Rate, b.Rows[0].P50, b.Rows[0].P99
	return q.print(b, b.text())
}

// prepare returns the run. The caller must release it.
func (b *handoffBench) prepare(ctx context.Context, q *query) (benchmark.Run, error) {
	ctx, cancel := q.bounded(ctx)
	defer cancel()
	status, err := q.node.Status(ctx)
	if err != nil {
		return benchmark.Run{}, err
	}
	b.Recipient = status.Name
	run := q.node.HandoffBenchmark(ctx, b.Introducer, b.Host)
	return run, run.Resolve(ctx)
}

func measure(ctx context.Context, q *query, run benchmark.Run, op int, callers uint16, d time.Duration) (benchRow, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, d+q.timeout, late(fmt.Sprintf("an operation has taken more than %v: --timeout allows more", q.timeout)))
	defer cancel()
	r, err := run.Measure(ctx, benchmark.Operation(op), callers, uint64(d))
	if err != nil {
		return benchRow{}, plain(err)
	}
	rate := float64(r.Count) / time.Duration(r.Nanoseconds).Seconds()
	return benchRow{benchOperations[op], callers, r.Count, rate, float64(r.P50) / 1e3, float64(r.P99) / 1e3}, nil
}

// text leads with the answer, and then has all rows.
func (b *handoffBench) text() string {
	alone := func(op benchmark.Operation) string { // the last row of each operation has one caller
		return latency(b.Rows[(int(op)+1)*len(b.Rows)/len(benchOperations)-1].P50)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "%.0f handoffs per second, %d at a time: p50 %s, p99 %s\n", b.Rate, b.callers, latency(b.P50), latency(b.P99))
	fmt.Fprintf(&text, "Alone, a handoff and its first call take %s. Later calls take %s directly, and %s if proxied.\n\n",
		alone(benchmark.OperationHandoff), alone(benchmark.OperationDirectCall), alone(benchmark.OperationProxiedCall))
	fmt.Fprintf(&text, "%s gets objects of %s from %s:\n", b.Recipient, b.Host, b.Introducer)
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "OPERATION\tAT A TIME\tPER SECOND\tP50\tP99")
	for _, r := range b.Rows {
		fmt.Fprintf(table, "%s\t%d\t%.0f\t%s\t%s\n", r.Operation, r.Callers, r.Rate, latency(r.P50), latency(r.P99))
	}
	_ = table.Flush() // A strings.Builder takes everything.
	return text.String()
}

// latency formats a number of microseconds.
func latency(us float64) string {
	if us < 1000 {
		return fmt.Sprintf("%.0f µs", us)
	}
	return fmt.Sprintf("%.1f ms", us/1000)
}
