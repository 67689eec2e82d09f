package command

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// runDemo runs the command demo, and returns the trace and the output.
func runDemo(t *testing.T, flags ...string) (text []byte, stdout, stderr string) {
	t.Helper()
	folder, file := t.TempDir(), filepath.Join(t.TempDir(), "t.jsonl")
	cmd, out, errs := vatnode(t, folder, append([]string{"demo", "--trace", file}, flags...)...)
	code := exitCode(t, cmd.Run())
	wantEmpty(t, folder)
	wantNoProcess(t, folder)
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if code != exitOK {
		t.Fatalf("exit code %d\n%s\n%s\n%s", code, out, errs, text)
	}
	if err := traceOutput.check(file); err != nil {
		t.Errorf("another run can't replace the trace: %v", err)
	}
	return text, out.String(), errs.String()
}

func TestDemo(t *testing.T) {
	t.Parallel()
	for _, held := range []bool{false, true} {
		t.Run(fmt.Sprintf("held=%v", held), func(t *testing.T) {
			var flags []string
			if held {
				flags = []string{"--hold", slowLink.String()}
			}
			text, stdout, stderr := runDemo(t, flags...)
			records, end, err := readTrace(text)
			if err != nil {
				t.Fatal(err)
			}
			for _, problem := range checkTable(records, held) {
				t.Error(problem)
			}
			checkVerdict(t, end)
			if lines := strings.Count(stdout, " -> "); lines != len(records) || !strings.Contains(stdout, "all points hold\n") {
				t.Errorf("%d lines printed of %d messages:\n%s", lines, len(records), stdout)
			}
			checkPhases(t, stdout)
			if stderr != "" {
				t.Errorf("on standard error: %s", stderr)
			}
			if t.Failed() {
				t.Logf("%s\n%s", stdout, text)
			}
			checkTheChecker(t, records, held)
		})
	}
}

// checkPhases expects the introduction, and then each phase's title right before the message that it is about.
func checkPhases(t *testing.T, stdout string) {
	t.Helper()
	want := `^Alice, Bob and Carol are (?s:.*)`
	for _, phase := range [][2]string{
		{"Setup", "bob +-> carol  bootstrap"}, {"Pipelining", "alice -> bob +call 0 foo"}, {"Promises", "bob +-> alice  return 0: senderPromise"},
		{"Provide", "bob +-> carol  provide"}, {"Resolve", "bob +-> alice  resolve"}, {"Accept", "alice -> carol  accept"},
		{"Direct calls", "alice -> carol  call"}, {"Disembargo", "bob +-> carol  disembargo"}, {"Results", "carol -> alice  return"},
		{"Cleanup", "alice -> carol  finish"},
	} {
		want += `\n\n` + phase[0] + `: .+\n  ` + phase[1] + `.*(\n  .+)*`
	}
	if !regexp.MustCompile(want + `\n\ncreek's result`).MatchString(stdout) {
		t.Errorf("the output doesn't match %s:\n%s", want, stdout)
	}
}

// TestDemoActors expects a step of each kind of entry, a legend that has all of their words, and the usual exchange on the wire.
func TestDemoActors(t *testing.T) {
	t.Parallel()
	text, stdout, _ := runDemo(t, "--actors")
	for _, line := range []string{
		`bob +session/alice/export/\S+ +promised +Resolved`,
		`carol +session/bob/answer/\S+ +open +Provide`,
		`alice +session/bob/import/\S+ +live +Resolve`,
		`carol +session/alice/embargo/\S+ +standing +Lift`,
		`alice +session/carol/question/\S+ +open +Return`,
		`all points hold`,
	} {
		if !regexp.MustCompile("(?m)^" + line + "$").MatchString(stdout) {
			t.Errorf("no line matches %s:\n%s", line, stdout)
		}
	}
	legend, _, _ := strings.Cut(stdout, "\nvat ")
	for _, m := range regexp.MustCompile(`(?m)^\w+ +session/\w+/(\w+)/\S+ +(\w+) +(\w+)$`).FindAllStringSubmatch(stdout, -1) {
		kind, state, message := m[1], m[2], m[3]
		if !regexp.MustCompile(`\n  `+kind+`  (.|\n   )*\b`+state+`\b`).MatchString(legend) || !strings.Contains(legend, "\n  "+message+"  ") {
			t.Errorf("the legend doesn't explain %q", m[0])
		}
	}
	records, _, err := readTrace(text)
	if err != nil {
		t.Fatal(err)
	}
	for _, problem := range checkTable(records, false) {
		t.Error(problem)
	}
}

func checkVerdict(t *testing.T, end ending) {
	t.Helper()
	v := end.Verdict
	if v == nil || !v.OK || v.CreekResult != "water of first" || v.ThroughBob == nil || *v.ThroughBob != 0 {
		t.Fatalf("verdict: %+v", v)
	}
	if want := []string{"bar first", "bar second", "creek water"}; !slices.Equal(v.Deliveries, want) {
		t.Errorf("deliveries %q, want %q", v.Deliveries, want)
	}
	if names := slices.Sorted(maps.Keys(v.Tables)); !slices.Equal(names, []string{"alice", "bob", "carol"}) {
		t.Fatalf("tables of %q", names)
	}
	for name, tables := range v.Tables {
		for _, kind := range []string{"questions", "answers", "imports", "exports", "embargoes", "provisions", "promises"} {
			if n, ok := tables[kind]; !ok || n != 0 {
				t.Errorf("%s: %d %s, said: %v", name, n, kind, ok)
			}
		}
	}
}

// checkTheChecker checks that checkTable finds errors: it removes each message that the table
// demands, or moves it to the end.
func checkTheChecker(t *testing.T, records []record, held bool) {
	t.Helper()
	for i, r := range records {
		if r.Msg == "bootstrap" || r.Context == "" && r.Msg != "accept" && r.Msg != "provide" && r.Msg != "resolve" {
			continue
		}
		without := slices.Delete(slices.Clone(records), i, i+1)
		if len(checkTable(without, held)) == 0 {
			t.Errorf("nobody misses line %d, %s from %s to %s", i+1, r.Msg, r.From, r.To)
		}
		last := append(without, r)
		if len(checkTable(last, held)) == 0 {
			t.Errorf("nobody minds line %d, %s from %s to %s, at the end", i+1, r.Msg, r.From, r.To)
		}
	}
}

// TestDemoRepeatable expects that each run prints the same messages in the same order. Only nonces
// and times differ.
func TestDemoRepeatable(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	t.Parallel()
	tell := func() []string {
		text, _, _ := runDemo(t)
		records, _, err := readTrace(text)
		if err != nil {
			t.Fatal(err)
		}
		var told []string
		for _, r := range records {
			s := fmt.Sprint(hop(r), " ", r.Msg, " ", r.Method, " ", r.Which)
			if r.ID != nil {
				s += fmt.Sprint(" ", *r.ID)
			}
			told = append(told, s)
		}
		return told
	}
	first := tell()
	for range longtests.Pick(1, 2) {
		if again := tell(); !slices.Equal(first, again) {
			t.Errorf("first\n%s\nthen\n%s", strings.Join(first, "\n"), strings.Join(again, "\n"))
		}
	}
}

func TestDemoMermaid(t *testing.T) {
	t.Parallel()
	text, stdout, stderr := runDemo(t, "--mermaid")
	records, _, err := readTrace(text)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSuffix(stdout, "\n"), "\n")
	if lines[0] != "sequenceDiagram" || strings.Count(stdout, "participant ") != 3 || len(lines) != 4+len(records) {
		t.Errorf("not a diagram of %d messages and nothing else:\n%s", len(records), stdout)
	}
	for _, l := range lines[4:] {
		if !strings.Contains(l, "->>") || strings.ContainsAny(l, ";\x1b") {
			t.Errorf("not a message: %q", l)
		}
	}
	if !strings.Contains(stderr, "all points hold") {
		t.Errorf("no verdict on standard error: %s", stderr)
	}
}

// wantNoProcess expects that all processes of a command whose files are in folder have ended.
func wantNoProcess(t *testing.T, folder string) {
	t.Helper()
	for _, pid := range processes(t, folder) {
		t.Errorf("process %s is left", pid)
	}
}

// processes returns the ids of the processes of a command whose files are in folder. It needs
// /proc.
func processes(t *testing.T, folder string) []string {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/environ")
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, file := range files {
		env, err := os.ReadFile(file)
		if err == nil && bytes.Contains(env, []byte(asCommand+"="+folder+"\x00")) {
			found = append(found, filepath.Base(filepath.Dir(file)))
		}
	}
	return found
}
