package suite

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/vatwork/vatwork/internal/testutil/pg"
)

func TestMain(m *testing.M) {
	ServePeer()
	// When a node closes, its gossip does not wait for a running probe.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}

// TestBenches expects every row of every bench to have all numbers, and a ratio to each other
// system in its group.
func TestBenches(t *testing.T) {
	for _, b := range Benches {
		t.Run(b.Name, func(t *testing.T) {
			if testing.Short() && !slices.Contains([]string{"overload", "scenario", "shortened", "narrowed", "local"}, b.Name) {
				t.Skip("slow bench: it runs without -short")
			}
			var progress bytes.Buffer
			rows, err := b.Run(t.Context(), Config{Rounds: 1, For: time.Millisecond, Many: 2_000, Progress: &progress})
			if err != nil {
				t.Fatalf("%v\n%s", err, &progress)
			}
			if len(rows) == 0 && strings.Contains(progress.String(), pg.ErrMissing.Error()) {
				t.Skip(pg.ErrMissing)
			}
			if len(rows) == 0 || !strings.Contains(progress.String(), "round 1 of 1") {
				t.Fatalf("%d rows; progress: %s", len(rows), &progress)
			}
			for _, r := range rows {
				checkRow(t, r, rows)
			}
		})
	}
}

func checkRow(t *testing.T, r Row, all []Row) {
	t.Helper()
	if r.Error != "" {
		t.Errorf("%s %s %s: %s", r.Bench, r.System, r.Case, r.Error)
		return
	}
	if r.Offered > 0 { // The round is shorter than a call: see TestOffer.
		return
	}
	if r.Mode == "idle" {
		if r.Bytes <= 0 && r.Busiest < 1 {
			t.Errorf("row without memory: %+v", r)
		}
		return
	}
	if !(0 < r.Least && r.Least <= r.Micros && r.Micros <= r.Most) || r.P50 <= 0 || r.P99 < r.P50 || r.Rate <= 0 || r.Measured < 1 {
		t.Errorf("impossible numbers: %+v", r)
	}
	for _, peer := range all {
		if peer.group() == r.group() && peer.System != r.System && r.Ratios[peer.System] <= 0 {
			t.Errorf("%s %s %s is not compared with %s", r.Bench, r.System, r.Case, peer.System)
		}
	}
	b, err := json.Marshal(r)
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"bench", "system", "transport", "mode", "us_per_op", "p50_us", "p99_us", "ops_per_s", "allocs_per_op", "cpu_us_per_op", "ratios"} {
		if !bytes.Contains(b, []byte(`"`+key+`":`)) {
			t.Errorf("no %s in %s", key, b)
		}
	}
}

// TestPeerFails expects the error of a process that can't serve.
func TestPeerFails(t *testing.T) {
	s := &benchRun{}
	if err := try(func() { s.connect(t.Context(), role{System: "none"}, 2) }); err == nil || !strings.Contains(err.Error(), "no system is called") {
		t.Errorf("a system that doesn't exist: %v", err)
	}
	if err := try(func() { s.start("/nowhere/at/all") }); err == nil || !strings.Contains(err.Error(), "/nowhere/at/all") {
		t.Errorf("a program that doesn't exist: %v", err)
	}
}

// TestSetUpFails expects the error of a set-up, and that the run closes what the set-up has started.
func TestSetUpFails(t *testing.T) {
	isClosed := false
	b := Bench{Name: "broken", setUp: func(_ context.Context, s *benchRun) {
		s.atEnd(func() error { isClosed = true; return nil })
		check(errors.New("no luck"))
		t.Error("the set-up goes on after an error")
	}}
	if _, err := b.Run(t.Context(), Config{Progress: t.Output()}); err == nil || err.Error() != "broken: no luck" || !isClosed {
		t.Errorf("error %v, closed: %v", err, isClosed)
	}
}

// TestSubjectFails expects the error in the row of a subject that fails. The other subjects are
// still measured.
func TestSubjectFails(t *testing.T) {
	s := &benchRun{cfg: Config{Rounds: 2, For: time.Millisecond, Progress: new(bytes.Buffer)}}
	ok := func(context.Context) error { return nil }
	bad := func(context.Context) error { return fmt.Errorf("it broke") }
	s.add(subject{row: Row{System: "good"}, callers: 2, usage: ownUsage, op: ok})
	s.add(subject{row: Row{System: "bad"}, callers: 2, usage: ownUsage, op: bad})
	if err := s.measure(t.Context()); err != nil {
		t.Fatal(err)
	}
	rows := s.rows()
	if rows[0].Rounds != 2 || rows[0].Error != "" || !strings.Contains(rows[1].Error, "it broke") || len(rows[0].Ratios) != 0 {
		t.Errorf("%+v", rows)
	}
}

func TestOnly(t *testing.T) {
	s := &benchRun{cfg: Config{Only: regexp.MustCompile("x64, 1 process (good|better)")}}
	for _, r := range []Row{
		{System: "good", Transport: "tcp", Mode: "x64", Processes: 1},
		{System: "bad", Transport: "tcp", Mode: "x64", Processes: 1},
		{System: "good", Transport: "tcp", Mode: "serial", Processes: 1},
		{System: "better", Transport: "tcp", Mode: "x64", Case: "a case", Processes: 1},
		{System: "good", Transport: "tcp", Mode: "x64", Processes: 2},
	} {
		s.add(subject{row: r})
	}
	if len(s.subjects) != 2 || s.subjects[0].row.System != "good" || s.subjects[1].row.What() != "a case, tcp, x64, 1 process" {
		t.Errorf("subjects %+v", s.subjects)
	}
}

func TestSummarize(t *testing.T) {
	us := time.Microsecond
	r := summarize(Row{}, []round{
		{Wall: 40 * us, Usage: usage{8, 10 * us, 200}, Latencies: []time.Duration{30 * us, 10 * us}},
		{Wall: 10 * us, Usage: usage{2, 1 * us, 90}, Latencies: []time.Duration{10 * us}},
		{Wall: 60 * us, Usage: usage{9, 2 * us, 700}, Latencies: []time.Duration{60 * us}},
	})
	want := Row{Micros: 20, Least: 10, Most: 60, Each: []float64{20, 10, 60}, P50: 10, P99: 10, Rate: 50_000, Allocs: 4, CPU: 2, Traffic: 100, Rounds: 3, Measured: 4}
	want.eachCPU = []float64{5, 1, 2}
	if fmt.Sprint(r) != fmt.Sprint(want) {
		t.Errorf("%+v\nwant\n%+v", r, want)
	}
}

// TestOver compares rows while the machine becomes slower from round to round, and one round is
// disturbed.
func TestOver(t *testing.T) {
	ours, theirs := Row{Micros: 20, Each: []float64{10, 20, 30}}, Row{Micros: 60, Each: []float64{20, 200, 60}}
	if got := ours.Over(theirs); got != 0.5 {
		t.Errorf("the ratio is %v, want that of most rounds, 0.5", got)
	}
}

func TestAwaitIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		left := 5
		var u usage
		s := subject{callers: 1, op: func(context.Context) error { return nil }, usage: func() (usage, error) {
			if left > 0 {
				left--
				u.Mallocs += idleAllocs
			}
			u.Mallocs += 10
			return u, nil
		}}
		start := time.Now()
		if err := s.awaitIdle(t.Context()); err != nil || left > 0 || time.Since(start) > 10*idleTime {
			t.Errorf("waited for %v, error %v, with %d tasks left", time.Since(start), err, left)
		}
		left = math.MaxInt
		if err := s.awaitIdle(t.Context()); err != nil || time.Since(start) < maxIdleWait {
			t.Errorf("waited for %v, error %v, want the whole %v if the process is never idle", time.Since(start), err, maxIdleWait)
		}
	})
}
