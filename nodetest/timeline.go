package nodetest

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/node/telemetry"
	"github.com/vatwork/vatwork/vat"
)

// A history is what a simulation has seen of its programs' objects.
type history struct {
	mu        sync.Mutex
	hosts     map[string]string // where each durable object was last activated
	served    map[uint64]bool   // the interfaces of the object that -nodetest.object selects
	incidents []incident        // in the order of their first occurrence
	index     map[string]int    // of incidents, by kind

	reminders map[string]machine.Failure // that await a retry
	outboxes  map[*machine.Machine]func() []machine.Failure
}

// An incident is a panic or dead letter, which doesn't fail a test by itself.
type incident struct {
	kind, example string
	count         int
}

// maxIncidents is how many lines each list at the end of a simulation has.
const maxIncidents = 10

func newHistory() *history {
	return &history{
		hosts: map[string]string{}, served: map[uint64]bool{}, index: map[string]int{},
		reminders: map[string]machine.Failure{}, outboxes: map[*machine.Machine]func() []machine.Failure{},
	}
}

func (h *history) addIncident(kind, example string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	i, ok := h.index[kind]
	if !ok {
		i, h.index[kind] = len(h.incidents), len(h.incidents)
		h.incidents = append(h.incidents, incident{kind: kind, example: example})
	}
	h.incidents[i].count++
}

// report prints the panics and dead letters so far, and the messages and reminders that are failing.
func (h *history) report(t *testing.T) {
	var out io.Writer = os.Stdout // The log of a passing test isn't shown.
	if t.Failed() || testing.Verbose() {
		out = t.Output()
	} else if *quietFlag {
		return
	}
	var incidents []string
	h.mu.Lock()
	for _, x := range h.incidents {
		incidents = append(incidents, fmt.Sprintf("%d x %s: %.300s", x.count, x.kind, x.example))
	}
	h.mu.Unlock()
	printList(out, t.Name()+" had panics or dead letters", incidents)
	printList(out, t.Name()+" has ended with messages or reminders that are still failing", h.failing())
}

func printList(out io.Writer, title string, lines []string) {
	if more := len(lines) - maxIncidents; more > 0 {
		lines = append(lines[:maxIncidents], fmt.Sprintf("and %d other kinds", more))
	}
	if len(lines) > 0 {
		fmt.Fprintf(out, "%s:\n    %s\n", title, strings.Join(lines, "\n    "))
	}
}

// A witness puts the events of one run of a node or client on the timeline.
type witness struct {
	*Simulation
	host    string
	machine *machine.Machine
}

// watch makes a witness for m, and returns the logger for m's program.
func (s *Simulation) watch(host string, m *machine.Machine, log *slog.Logger) (witness, *slog.Logger) {
	w := witness{s, host, m}
	m.SetTimeline(w)
	return w, m.Logger(slog.New(panicWatcher{log.Handler(), w}))
}

// notef adds a routine event to the timeline.
func (w witness) notef(format string, args ...any) {
	if !w.machine.HasCrashed() && w.world.Shows("", "") {
		w.world.Logf(w.host, format, args...)
	}
}

func (w witness) Activated(object, state string) {
	if w.machine.HasCrashed() {
		return
	}
	w.history.mu.Lock()
	before := w.history.hosts[object]
	w.history.hosts[object] = w.host
	w.history.mu.Unlock()
	if before != "" && before != w.host {
		w.notef("%s moved here from %s", object, before)
	}
	w.notef("%s activated with %s", object, state)
}

func (w witness) Deactivated(object string) { w.notef("%s deactivated", object) }

// Committed also reports the writes of a crashed node, because the database may have taken them just before.
func (w witness) Committed(object, changes string, err error) {
	if err == nil && w.world.Shows("", "") {
		w.world.Logf(w.host, "%s committed %s", object, changes)
	} else if err != nil && w.world.Shows("commit", err.Error()) {
		w.world.Logf(w.host, "%s may not have committed %s: %v", object, changes, err)
	}
}

func (w witness) CallFailed(interfaceID uint64, methodID uint16, err error) {
	if w.machine.HasCrashed() || telemetry.IsHidden(capnp.Method{InterfaceID: interfaceID, MethodID: methodID}) {
		return
	}
	w.history.mu.Lock()
	isServed := w.history.served[interfaceID]
	w.history.mu.Unlock()
	// Callers don't know their target's name. Unless the error has one, any call with the object's interface may be meant.
	if isServed && !strings.Contains(err.Error(), "object/") {
		w.world.LogAlways(w.host, "call failed: "+err.Error())
	} else if w.world.Shows(fmt.Sprint(interfaceID, methodID), err.Error()) {
		w.world.Logf(w.host, "call failed: %v", err)
	}
}

func (w witness) observe(v *vat.Vat) {
	o := vat.Observer{DeadLetter: func(d vat.DeadLetter) {
		if !w.machine.HasCrashed() && !telemetry.IsHidden(d.Method) {
			w.history.addIncident(fmt.Sprintf("dead letter of %s at %s", cmp.Or(d.Method.MethodName, "a message"), w.host), d.Err.Error())
		}
	}}
	if *objectFlag != "" {
		o.Called = func(e vat.CallEvent) {
			if !w.world.IsSelected(e.Object) || telemetry.IsHidden(e.Method) {
				return
			}
			w.history.mu.Lock()
			w.history.served[e.Method.InterfaceID] = true
			w.history.mu.Unlock()
			if e.Err != nil {
				w.notef("%s failed in %s: %v", e.Object, e.Method.MethodName, e.Err)
			} else {
				w.notef("%s ran %s", e.Object, e.Method.MethodName)
			}
		}
	}
	v.Observe(o)
}

// A panicWatcher picks panics out of a log, which is the only place that has those of all objects, timers and hooks.
type panicWatcher struct {
	slog.Handler
	witness witness
}

func (p panicWatcher) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelError || p.Handler.Enabled(ctx, level)
}

func (p panicWatcher) Handle(ctx context.Context, r slog.Record) error {
	p.count(r)
	if !p.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return p.Handler.Handle(ctx, r)
}

// Skipped gets the records that syncutil.LimitRepeats keeps out of the log.
func (p panicWatcher) Skipped(r slog.Record) { p.count(r) }

func (p panicWatcher) count(r slog.Record) {
	if !strings.HasSuffix(r.Message, " panicked") {
		return
	}
	var details []string
	for a := range r.Attrs {
		if a.Key == "at" || a.Key == "stack" { // They follow the reason: see syncutil.PanicAttrs.
			break
		}
		details = append(details, a.String())
	}
	if len(details) > 0 { // The last one is the reason. It's left out of the kind, since it may differ each time.
		kind := strings.Join(append([]string{r.Message, "at", p.witness.host}, details[:len(details)-1]...), " ")
		p.witness.history.addIncident(kind, details[len(details)-1])
	}
}

func (p panicWatcher) WithAttrs(attrs []slog.Attr) slog.Handler {
	return panicWatcher{p.Handler.WithAttrs(attrs), p.witness}
}

func (p panicWatcher) WithGroup(name string) slog.Handler {
	return panicWatcher{p.Handler.WithGroup(name), p.witness}
}

// checkDeaths fails the test for each node that has died unnoticed, even if it was restarted since.
func (s *Simulation) checkDeaths() {
	for _, p := range s.allProcesses() {
		if p.machine.IsFailureNoticed() || p.machine.HasCrashed() {
			continue
		}
		if err := p.node.Vat().Err(); err != nil {
			s.t.Errorf("node %s has died: %v\nIf that is intended, check the error of its Vat().Err or Run in the test.", p.name, err)
		}
	}
}
