package soak

import (
	"fmt"
	"os"
	"testing"
	"time"

	"go.uber.org/goleak"

	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

func TestMain(m *testing.M) {
	play := Play
	switch {
	case len(os.Args) > 1 && os.Args[1] == "soak-vat":
	case len(os.Args) > 1 && os.Args[1] == "scene":
		play = playScene
	default:
		goleak.VerifyTestMain(m)
		return
	}
	if err := play(os.Args[2], os.Args[3], os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// TestSoak expects no violation in a short run with many faults.
func TestSoak(t *testing.T) {
	result, err := Run(t.Context(), Options{For: longtests.Pick(1500*time.Millisecond, 3*time.Second), Every: 300 * time.Millisecond, Workers: 3, Log: t.Output()})
	if err != nil {
		t.Fatal(err)
	}
	t.Log(result.Markdown())
	if result.Calls == 0 || len(result.Faults) == 0 || len(result.Violations) > 0 {
		t.Errorf("Run() has %d calls, faults %v and violations %q, want calls, faults and no violation",
			result.Calls, result.Faults, result.Violations)
	}
}

// TestSoakNoticesViolations expects a run to notice a call that arrives twice, a call that arrives
// out of order, and a leftover table entry.
func TestSoakNoticesViolations(t *testing.T) {
	p := &player{name: "alice"}
	r := newResult(Options{})
	bar := &capBar{p: p}
	bar.arrived(1)
	bar.arrived(3)
	if len(p.account.Violations) != 0 {
		t.Errorf("calls in order have violations %q, want none", p.account.Violations)
	}
	bar.arrived(2)
	bar.arrived(2)
	p.account.Tables.Answers = 1
	r.finish(map[string]Account{"alice": p.account})
	if len(r.Violations) != 3 {
		t.Errorf("violations %q, want 3", r.Violations)
	}
}
