package bench

import (
	"fmt"
	"slices"
	"strings"
)

// Nodes has the names of the three members.
type Nodes struct {
	Recipient  string `json:"recipient"`
	Introducer string `json:"introducer"`
	Host       string `json:"host"`
}

func (n Nodes) names() [3]string { return [3]string{n.Recipient, n.Introducer, n.Host} }

// A Result has the figures and conclusions of a run, and is what --json prints. A figure that is unknown is left out.
type Result struct {
	Nodes

	// These are those of the headline's row of handoffs: with all callers, or the best step of a sweep.
	Rate float64 `json:"handoffs_per_s,omitzero"`
	latencies
	Steps uint8 `json:"steps,omitzero"` // if each of those handoffs is that of a pipelined chain

	// Each of these answers the question of one mode.
	LimitedByLatency *bool   `json:"limited_by_latency,omitzero"`
	CapacityCallers  uint16  `json:"capacity_callers,omitzero"`
	SweepEndedBy     string  `json:"sweep_ended_by,omitzero"` // "throughput", "limit", "through_introducer" or "callers"
	SweepLimit       string  `json:"sweep_limit,omitzero"`
	HandoffWins      *bool   `json:"handoff_wins,omitzero"`
	WinsFromCalls    *uint16 `json:"wins_from_calls,omitzero"`
	RateReached      *bool   `json:"rate_reached,omitzero"`

	Fallbacks uint64 `json:"through_introducer,omitzero"` // of all rows with the headline's operation

	Rows  []Row    `json:"rows"`
	Notes []string `json:"notes,omitzero"` // figures that are missing, and limits that were reached
	Error string   `json:"error,omitzero"` // why the run ended early

	answer string // the text, without the notes
}

// NewResult returns a result without rows.
func NewResult(nodes Nodes) *Result { return &Result{Nodes: nodes, Rows: []Row{}} }

// Text returns what the command prints without --json, after the steps of a sweep.
func (res *Result) Text() string {
	switch {
	case len(res.Rows) == 0:
		return ""
	case len(res.Notes) == 0:
		return res.answer
	}
	return res.answer + "\n" + strings.Join(res.Notes, "\n") + "\n"
}

// add appends a row to the results.
func (res *Result) add(row Row) {
	res.Rows = append(res.Rows, row)
	if row.op == res.Rows[0].op {
		res.Fallbacks += row.Fallbacks
	}
}

// lead makes row the one that the JSON output begins with.
func (res *Result) lead(row Row) {
	res.Rate, res.latencies, res.Steps = row.Rate, row.latencies, row.Steps
}

// note adds a line for the end of the output, unless it is there already.
func (res *Result) note(format string, args ...any) {
	if line := fmt.Sprintf(format, args...); !slices.Contains(res.Notes, line) {
		res.Notes = append(res.Notes, line)
	}
}

// A Row is one measurement.
type Row struct {
	Operation string `json:"operation"`
	load
	Count uint64  `json:"count"`
	Rate  float64 `json:"per_s"`
	latencies

	// Fallbacks are references that weren't handed off. The count, the rate and the latencies leave them out.
	Fallbacks uint64 `json:"through_introducer,omitzero"`

	schedule

	// These are per operation, including the fallbacks. Only addUsage sets them.
	CPU             map[string]float64 `json:"cpu_us,omitzero"` // by the node's name
	IntroducerBytes float64            `json:"introducer_bytes,omitzero"`
	Limit           string             `json:"limit,omitzero"` // which limits of the runtime were reached, and where

	// Proxied counts the calls whose results came back through the introducer during a row of pipelined chains.
	Proxied uint64 `json:"proxied_calls,omitzero"`
}

// A schedule says how well a row with --rate has kept to its schedule.
type schedule struct {
	Scheduled   uint64 `json:"scheduled,omitzero"`
	Begun       uint64 `json:"begun,omitzero"`
	OnTime      uint64 `json:"on_time,omitzero"`
	BacklogGrew bool   `json:"backlog_grew,omitzero"`
}

type latencies struct {
	P50  float64 `json:"p50_us,omitzero"`
	P99  float64 `json:"p99_us,omitzero"`
	P999 float64 `json:"p999_us,omitzero"`
	Max  float64 `json:"max_us,omitzero"`
}
