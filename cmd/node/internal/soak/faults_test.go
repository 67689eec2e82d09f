package soak

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

var (
	allFaults    = flag.Bool("faults", false, "strike with every fault in every phase, not with one in each")
	updateFaults = flag.Bool("faults.update", false, "write the table of FAULTS.md; with -faults")
)

// stallFor is longer than a handoff may take in these processes.
const stallFor = 4 * time.Second

// A matrix is a table of FAULTS.md: each fault in each phase of an exchange. There is one for vats
// in memory and one for processes, and they are compared.
type matrix struct {
	memory, processes string
	phases            []string
	reach             func(*faultRun)
	later             func(*faultRun)
	order             []ran
}

// ran says how carol's objects record a call of alice's. call is "" for a call that only prepares the
// phase.
type ran struct{ call, as string }

var matrices = []matrix{
	{"memory", "processes", []string{"fresh", "promise", "resolving", "accepting", "lifting", "after"},
		(*faultRun).reach, (*faultRun).later, []ran{{"", "bar first"}, {"second", "bar second"}, {"later", "bar later"}}},
	{"forwarded", "processes, forwarded", []string{"forwarded", "awaited", "announced", "running", "kept back", "picked up"},
		(*faultRun).reachForwarded, (*faultRun).laterForwarded,
		[]ran{{"tail", "bar tail"}, {"wait", "bar wait"}, {"creek", "creek creek"}, {"later", "creek later"}}},
}

var processFaults = []string{
	"kill alice", "kill bob", "kill carol",
	"cut alice–bob", "cut bob–carol", "cut alice–carol",
	"stall alice", "stall bob", "stall carol",
	"the object panics", "alice cancels", "bob drops his reference",
}

// TestFaults runs the fault matrix with three processes, connected by TCP through proxies.
func TestFaults(t *testing.T) {
	longtests.Only(t) // It starts three processes for each fault.
	for _, m := range matrices {
		t.Run(m.memory, func(t *testing.T) { m.strike(t) })
	}
}

// strike applies each fault in each phase. Without -faults, it applies two in each phase.
func (m matrix) strike(t *testing.T) {
	var rows []string
	memory, processes := readFaults(t, m.memory), readFaults(t, m.processes)
	for i, phase := range m.phases {
		for j, fault := range processFaults {
			if !*allFaults && j%len(m.phases) != i {
				continue
			}
			t.Run(phase+"/"+fault, func(t *testing.T) {
				f := newFaultRun(t, m, phase, fault)
				row, saw := f.row()
				rows = append(rows, row)
				t.Log(row)
				f.compare(memory, processes, saw)
			})
		}
	}
	if *updateFaults && !t.Failed() && len(rows) == len(m.phases)*len(processFaults) {
		m.write(t, rows)
	}
}

func (m matrix) write(t *testing.T, rows []string) {
	text, err := os.ReadFile(faultsFile)
	if err != nil {
		t.Fatal(err)
	}
	begin, stop := m.place()
	before, rest, found := strings.Cut(string(text), begin)
	_, after, end := strings.Cut(rest, stop)
	if !found || !end {
		t.Fatalf("%s has no place for the table", faultsFile)
	}
	table := fmt.Sprintf("On %d cores (%s/%s, %s).\n\n| phase | fault | what alice saw | known after |\n| --- | --- | --- | --- |\n%s\n",
		runtime.NumCPU(), runtime.GOOS, runtime.GOARCH, runtime.Version(), strings.Join(rows, "\n"))
	if err := os.WriteFile(faultsFile, []byte(before+begin+table+stop+after), 0o644); err != nil {
		t.Fatal(err)
	}
}

// faultRun runs the exchange for one row of the table.
type faultRun struct {
	*run
	matrix
	t            testing.TB
	phase, fault string
	gone         string
	calls        []string
	struck       time.Time
}

func newFaultRun(t *testing.T, m matrix, phase, fault string) *faultRun {
	r := &run{command: "scene"}
	t.Cleanup(r.close)
	if err := r.open(t.TempDir()); err != nil {
		t.Fatal(err)
	}
	return &faultRun{run: r, matrix: m, t: t, phase: phase, fault: fault}
}

// tell orders a process to take a step, unless the fault killed it.
func (f *faultRun) tell(who string, s step) *outcome {
	f.t.Helper()
	if who == f.gone {
		return nil
	}
	var r said
	if err := f.players[who].Ask(s, &r); err != nil || r.Err != "" {
		f.t.Fatalf("%s: %+v: %v %s", who, s, err, r.Err)
	}
	return r.Outcome
}

func (f *faultRun) do(who, what string, name ...string) {
	f.t.Helper()
	f.tell(who, step{Do: what, Name: strings.Join(name, " ")})
}

func (f *faultRun) await(who, what string, n int) {
	f.t.Helper()
	f.tell(who, step{Do: "await", Name: what, N: n})
}

// call orders alice to make a call: see scene.call.
func (f *faultRun) call(what, name string) {
	f.t.Helper()
	f.do("alice", what, name)
	f.calls = append(f.calls, name)
}

// row runs the exchange. It returns the line for the table, and the part that says what alice saw.
func (f *faultRun) row() (line, saw string) {
	f.matrix.reach(f)
	f.strike()
	f.matrix.later(f)
	line, saw = f.watch()
	f.empty()
	return line, saw
}

// reach plays the handoff up to the phase.
func (f *faultRun) reach() {
	f.do("bob", "fetch", "carol")
	f.do("alice", "connect", "carol")
	if f.phase == "fresh" {
		f.do("alice", "ask", "fresh")
		return
	}
	f.do("bob", "promise")
	f.do("alice", "ask")
	switch f.phase {
	case "promise":
		f.call("creek", "creek")
		f.await("bob", "in call", 3) // foo, bar, creek
		return
	case "resolving":
		f.network.hold("bob", "alice", true)
		f.do("bob", "resolve")
		f.await("carol", "in provide", 1)
		f.await("carol", "in call", 2) // capBla, bar
		f.call("creek", "creek")
		f.call("bar", "second")
		f.await("bob", "in call", 4)
	case "accepting":
		f.network.hold("bob", "carol", true)
		f.do("bob", "resolve")
		f.await("carol", "in accept", 2)
		f.call("creek", "creek")
		f.call("bar", "second")
		f.await("carol", "in call", 3) // capBla, creek, second
	case "lifting":
		f.network.hold("carol", "alice", true)
		f.do("bob", "resolve")
		f.await("carol", "in disembargo", 2)
		f.call("creek", "creek")
		f.call("bar", "second")
		f.await("carol", "in call", 4)
	case "after":
		f.do("bob", "resolve")
		f.call("creek", "creek")
		f.call("bar", "second")
		f.fates()
	}
}

// later orders alice to make a call after the fault.
func (f *faultRun) later() {
	if f.phase == "promise" {
		f.do("bob", "resolve")
		if f.fault == "bob drops his reference" {
			f.do("bob", "release")
		}
	}
	f.call("bar", "later")
}

// strike applies the fault, and ends all stalls of the phase.
func (f *faultRun) strike() {
	f.struck = time.Now()
	verb, what, _ := strings.Cut(f.fault, " ")
	switch {
	case verb == "kill":
		f.gone = what
		f.players[what].Kill()
	case verb == "cut":
		a, b, _ := strings.Cut(what, "–")
		f.network.cut(a, b)
	case verb == "stall":
		p := f.players[what]
		if err := p.Signal(pauseSignal); err != nil {
			f.t.Fatal(err)
		}
		time.AfterFunc(stallFor, func() { _ = p.Signal(goOnSignal) })
	case verb == "alice":
		f.do("alice", "cancel")
	case verb == "bob":
		if f.phase != "promise" {
			f.do("bob", "release")
		}
	default:
		f.do("bob", "panic")
	}
	for l := range f.network.listeners {
		f.network.hold(l.from, l.to, false)
	}
}

// fates polls until the fate of each call is known. It limits the number of polls instead of the time,
// because the whole machine may have been suspended.
func (f *faultRun) fates() map[string]fate {
	const every = 20 * time.Millisecond
	for range 4 * stallFor / every {
		if got := f.tell("alice", step{Do: "outcome"}); got == nil || len(got.Fates) == len(f.calls) {
			if got == nil {
				return nil
			}
			return got.Fates
		}
		time.Sleep(every)
	}
	for _, name := range names {
		f.t.Logf("%s: %+v", name, f.tell(name, step{Do: "outcome"}))
	}
	f.t.Fatalf("the fate of %q is not known", f.calls)
	return nil
}

// watch waits for all fates, checks them against the calls that carol's objects ran, and returns the
// row.
func (f *faultRun) watch() (line, saw string) {
	fates := f.fates()
	saw, known := "she is gone", time.Duration(0)
	if fates != nil {
		var parts []string
		same := true
		for _, c := range f.calls {
			parts = append(parts, calledInTable[c]+": "+f.named(fates[c].Text))
			known = max(known, fates[c].At.Sub(f.struck))
			same = same && fates[c].Text == fates[f.calls[0]].Text
		}
		if saw = strings.Join(parts, "; "); same {
			saw = "every call: " + f.named(fates[f.calls[0]].Text)
		}
	}
	if limit := stallFor + sceneLimits.Dial + sceneLimits.Handoff + 10*time.Second; known > limit {
		f.t.Errorf("known after %v only", known)
	}
	if got := f.tell("carol", step{Do: "outcome"}); got != nil {
		f.verify(got.Ran, fates)
	}
	return fmt.Sprintf("| %s | %s | %s | %.1f s |", f.phase, f.fault, saw, max(0, known.Seconds())), saw
}

var ports = regexp.MustCompile(`127\.0\.0\.1:\d+`)

// named replaces vat ids in text by names, and removes ports.
func (f *faultRun) named(text string) string {
	for name, p := range f.players {
		text = strings.ReplaceAll(text, p.where.ID.Short(), name)
	}
	return ports.ReplaceAllString(text, "…")
}

func (f *faultRun) verify(ran []string, fates map[string]fate) {
	last := -1
	for _, x := range f.order {
		at := slices.Index(ran, x.as)
		if at >= 0 && at < last {
			f.t.Errorf("out of order: %q", ran)
		}
		last = max(last, at)
		if at < 0 && fates[x.call].Text == "returned" {
			f.t.Errorf("%s has returned, and did not run: %q", x.call, ran)
		}
	}
	if once := slices.Compact(slices.Sorted(slices.Values(ran))); len(once) != len(ran) {
		f.t.Errorf("something ran twice: %q", ran)
	}
}

// empty makes all live processes release everything, and waits until their tables are empty.
func (f *faultRun) empty() {
	for _, name := range names {
		f.do(name, "release")
	}
	for _, name := range names {
		var got *outcome
		for begin := time.Now(); time.Since(begin) < 20*time.Second; time.Sleep(50 * time.Millisecond) {
			if got = f.tell(name, step{Do: "outcome"}); got == nil || got.Tables.Empty() {
				break
			}
		}
		if got != nil && !got.Tables.Empty() {
			f.t.Errorf("%s has entries left: %+v", name, got.Tables)
		}
	}
}
