package main

import (
	"errors"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

const (
	root   = "../../.."
	sample = "./internal/testutil/schedules/testdata/sample"
)

// needsSupport returns the source of the standard library, or skips t if the patches don't match it.
func needsSupport(t *testing.T) string {
	t.Helper()
	src, err := goSource()
	if err == nil {
		_, err = applyPatches(src, patches)
	}
	if errors.Is(err, errUnsupported) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	return src
}

func needsPatchedBuild(t *testing.T) {
	t.Helper()
	longtests.Only(t) // The first build takes minutes.
	needsSupport(t)
	t.Chdir(root)
}

// TestPatchesMatch is skipped if the installed Go needs other patches. Otherwise it shows that such a Go would be refused.
func TestPatchesMatch(t *testing.T) {
	src := needsSupport(t)
	for name, p := range map[string]patch{
		"no file":           {"runtime/gone.go", `func`, "$0", 1},
		"no match":          {"runtime/select.go", `func gone\(`, "$0", 1},
		"no match for many": {"runtime/select.go", `func gone\(`, "$0", oneOrMore},
		"too many matches":  {"runtime/select.go", `func `, "$0", 1},
	} {
		if _, err := applyPatches(src, []patch{p}); !errors.Is(err, errUnsupported) || !strings.Contains(err.Error(), p.file) {
			t.Errorf("%s: got %v, want a refusal that names the file", name, err)
		}
	}
}

func mustBuild(t *testing.T, pkg string, flags ...string) *binary {
	t.Helper()
	b, err := newBinary(pkg, flags, 10*time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.remove)
	return b
}

var realDuration = regexp.MustCompile(`\(\d+\.\d+s\)`)

// mustPass returns a run's output, which ends with the hash of its steps.
func mustPass(t *testing.T, b *binary, pattern string, s schedule) string {
	t.Helper()
	r, err := b.run(pattern, s)
	if err != nil || !r.ok || r.hash == "" {
		t.Fatalf("seed %d: %v\n%s", s.seed, err, r.output)
	}
	return realDuration.ReplaceAllString(r.output, "")
}

// TestReplay runs a cluster under faults. Twenty runs of one seed have the same steps, and another seed has others.
func TestReplay(t *testing.T) {
	needsPatchedBuild(t)
	b := mustBuild(t, "./tests/campaign", "-nodetest.seed=1")
	s := schedule{seed: 1, stall: defaultStall}
	first := mustPass(t, b, "^TestSim$", s)
	for i := 2; i <= 20; i++ {
		if again := mustPass(t, b, "^TestSim$", s); again != first {
			t.Fatalf("run %d differs:\n%s\nThe first was:\n%s", i, again, first)
		}
	}
	s.seed++
	if mustPass(t, b, "^TestSim$", s) == first {
		t.Errorf("two seeds have the same steps:\n%s", first)
	}
}

// TestSlowMachine shows that a real timer that becomes due during a simulation doesn't change its schedule, nor its random
// numbers and maps. It would without the margin around the bubble.
func TestSlowMachine(t *testing.T) {
	needsPatchedBuild(t)
	fast := mustBuild(t, sample, "-tick=99h")
	slow := *fast
	slow.flags = []string{"-tick=1ms"}
	var all []string
	for seed := range uint64(10) {
		s := schedule{seed: seed, stall: defaultStall}
		want := mustPass(t, fast, "TestWatched", s)
		if got := mustPass(t, &slow, "TestWatched", s); got != want {
			t.Errorf("seed %d: a slow machine prints\n%sand a fast one\n%s", seed, got, want)
		}
		line, _, _ := strings.Cut(want, "\n")
		if slices.Contains(all, line) {
			t.Errorf("two seeds print %s", line)
		}
		all = append(all, line)
		if s.hasNoMargin = true; mustPass(t, &slow, "TestWatched", s) == mustPass(t, fast, "TestWatched", s) {
			t.Errorf("seed %d: the timer has no effect, even without the margin", seed)
		}
	}
}

// TestCommand has the command find races, and runs the commands that it prints.
func TestCommand(t *testing.T) {
	needsPatchedBuild(t)
	for _, c := range []struct {
		flags, want string
		fails       bool
	}{
		{"-n 1000 -shrink -run LostUpdate", `(?s)an update was lost.*schedule: step \d+ .* sample/sample_test.go:\d+`, true},
		{"-n 1000 -run Overtaken", "a timer has overtaken", true},
		{"-n 200 -run Overtaken -stall 0", "^ok\tTestOvertaken\t200 schedules\t", false},
		{"-run RealTime", "^ok\tTestRealTime\t20 schedules\t", false},
		{"-run RealTime -p 1 -cpu 1ns", "^ok\tTestRealTime\t1 schedules\t", false},
		{"-simulations -n 2 -p 1 -skip Lost|Over -v", "(?s)ok\tTestWatched\t2 schedules\t.*skip\tTestRealTime", false},
	} {
		o, err := parse(append(strings.Fields(c.flags), sample, "-tick={}h"))
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		err = o.execute(&out)
		if errors.Is(err, errFailed) != c.fails || !c.fails && err != nil || !regexp.MustCompile(c.want).MatchString(out.String()) {
			t.Errorf("%s: got %v, want a match for %q:\n%s", c.flags, err, c.want, &out)
		}
		if !c.fails {
			continue
		}
		m := regexp.MustCompile(`(?m)^(schedule: .* hash .*)\nTo repeat this schedule:\n(.*)`).FindStringSubmatch(out.String())
		if m == nil {
			t.Fatalf("%s prints no command:\n%s", c.flags, &out)
		}
		if again, err := exec.Command("sh", "-c", m[2]).CombinedOutput(); err == nil || !strings.Contains(string(again), m[1]) {
			t.Errorf("%s: got %v, want a failure with %q:\n%s", m[2], err, m[1], again)
		}
	}
}
