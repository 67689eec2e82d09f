package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/trace"
)

var errVerdict = errors.New("the demo failed")

// MaxHold is the longest Options.Hold. It also limits the time of the demo.
const MaxHold = time.Minute

// Options are the settings of the demo.
type Options struct {
	Hold    time.Duration // delays the link from Bob to Carol
	Mermaid bool          // write a sequence diagram
	Actors  bool          // write the messages that entries receive, in place of those on the wire
	Trace   io.Writer     // gets the exchange as JSON lines; may be nil
}

// Run plays the scenario, removes all processes and files, and then writes the exchange and the
// verdict.
func Run(ctx context.Context, opts Options, stdout, stderr io.Writer) error {
	d := play(ctx, opts)
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	exchange, err := d.exchange()
	v := d.judge(exchange, errors.Join(d.err, err))
	if opts.Trace != nil {
		if err := writeTrace(opts.Trace, exchange, v); err != nil {
			return fmt.Errorf("--trace: %w", err)
		}
	}
	switch {
	case opts.Mermaid:
		err = errors.Join(trace.WriteMermaid(stdout, playerNames, exchange), v.write(stderr))
	case opts.Actors:
		err = errors.Join(d.writeEntries(stdout), v.write(stdout))
	default:
		err = errors.Join(writeMessages(stdout, exchange), v.write(stdout))
	}
	if err != nil || v.OK {
		return err
	}
	for _, name := range playerNames {
		if log := d.stderr[name]; log != nil && log.Len() > 0 {
			fmt.Fprintf(stderr, "%s wrote:\n%s", name, log)
		}
	}
	return errVerdict
}

func writeTrace(w io.Writer, exchange []trace.Message, v *verdict) error {
	lines := json.NewEncoder(w)
	lines.SetEscapeHTML(false)
	for _, m := range exchange {
		if err := lines.Encode(m.Line); err != nil {
			return err
		}
	}
	return lines.Encode(map[string]*verdict{"verdict": v})
}

// verdict has the results that the demo checks. Its JSON is the last line of the trace.
type verdict struct {
	OK          bool                  `json:"ok"` // there are no faults
	CreekResult string                `json:"creekResult"`
	Deliveries  []string              `json:"deliveries"` // calls of Carol's objects, in order
	ThroughBob  int                   `json:"throughBob"` // number of calls that Alice sent to Bob after the handoff
	Tables      map[string]vat.Tables `json:"tables"`

	faults []string // a sentence for each failed check
}

// judge checks what has happened. played is the error of the play, if any.
func (d *director) judge(exchange []trace.Message, played error) *verdict {
	v := &verdict{
		CreekResult: d.states[aliceName].Result,
		Deliveries:  append([]string{}, d.states[carolName].Calls...),
		Tables:      map[string]vat.Tables{},
	}
	fault := func(format string, args ...any) { v.faults = append(v.faults, fmt.Sprintf(format, args...)) }
	if played != nil {
		fault("the scenario was not played to its end: %v", played)
	}
	if want := "water of first"; v.CreekResult != want {
		fault("creek's result is %q, not %q", v.CreekResult, want)
	}
	if want := []string{"bar first", "bar second", "creek water"}; !slices.Equal(v.Deliveries, want) {
		fault("Carol's objects were called in the order %q, not %q", v.Deliveries, want)
	}
	seen := map[int]bool{} // rows
	for _, m := range exchange {
		seen[m.Row] = true
		if m.From == aliceName && m.To == bobName && m.Msg == "call" && m.Row == 0 {
			v.ThroughBob++
		}
	}
	if v.ThroughBob != 0 {
		fault("%d of Alice's calls after the handoff passed through Bob", v.ThroughBob)
	}
	for _, name := range playerNames {
		if s, isKnown := d.states[name]; isKnown {
			v.Tables[name] = s.Tables
		}
		if text := v.tablesOf(name); text != "empty" {
			fault("%s's tables are %s", name, text)
		}
	}
	var missing []string
	for row := 1; row <= lastRow; row++ {
		if !seen[row] {
			missing = append(missing, fmt.Sprint(row))
		}
	}
	if len(missing) > 0 {
		fault("these rows of the table did not happen: %s", strings.Join(missing, " "))
	}
	v.OK = len(v.faults) == 0
	return v
}

// tablesOf says what is left in the tables of a player. Kinds of entries have their names in the trace.
func (v *verdict) tablesOf(name string) string {
	tables, isKnown := v.Tables[name]
	switch {
	case !isKnown:
		return "unknown"
	case tables.Empty():
		return "empty"
	}
	text, _ := json.Marshal(tables) // Numbers can always be encoded.
	return "not empty: " + string(text)
}

func (v *verdict) write(w io.Writer) error {
	var b strings.Builder
	fmt.Fprintf(&b, "\ncreek's result:  %q\n", v.CreekResult)
	fmt.Fprintf(&b, "at Carol's:      %s\n", strings.Join(v.Deliveries, ", "))
	fmt.Fprintf(&b, "through Bob:     %d of Alice's calls after the handoff\n", v.ThroughBob)
	for _, name := range playerNames {
		fmt.Fprintf(&b, "%-17s%s\n", name+"'s tables:", v.tablesOf(name))
	}
	for _, f := range v.faults {
		fmt.Fprintf(&b, "FAILED: %s\n", f)
	}
	if v.OK {
		b.WriteString("all points hold\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}
