package suite

import (
	"bytes"
	"context"
	"errors"
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/bench/systems"
)

// TestChainCasesDiffer expects a pipelined chain to send more bytes than a waiting one, because the broker forwards its calls.
func TestChainCasesDiffer(t *testing.T) {
	chain := Bench{Name: "chain", setUp: setUpChain}
	rows, err := chain.Run(t.Context(), Config{Rounds: 1, For: 20 * time.Millisecond, Only: regexp.MustCompile("x64.* vatwork$"), Progress: io.Discard})
	if err != nil || len(rows) != 2 || rows[0].Case != "pipelined" || rows[1].Traffic == 0 || rows[0].Traffic < 1.3*rows[1].Traffic {
		t.Errorf("%+v, %v", rows, err)
	}
}

// TestChainSurvivesCrash kills each of the three processes in turn. The rounds are repeated, and the row counts them.
func TestChainSurvivesCrash(t *testing.T) {
	var progress bytes.Buffer
	s := &benchRun{bench: "chain", cfg: Config{Rounds: 2, For: time.Millisecond, Progress: &progress, Only: regexp.MustCompile("waiting.*serial")}}
	starts := 0
	start := func(s *benchRun, r Row) chainTrio {
		trio := startGoChain(s, r)
		if starts++; starts <= 3 {
			[]*process{trio.host, trio.broker, trio.alice}[starts-1].Kill()
		}
		return trio
	}
	err := try(func() { s.addRestartable(s.chainSubjects(systems.GoCapnp.Name, systems.TCP)[0], start) })
	if err := errors.Join(err, s.measure(t.Context()), s.Close()); err != nil {
		t.Fatal(err)
	}
	if r := s.rows()[0]; r.Error != "" || r.Restarts != 3 || r.Rounds != 2 || strings.Count(progress.String(), "has failed, and restarts") != 3 {
		t.Errorf("%+v\n%s", r, &progress)
	}
}

func TestRestartsAreBounded(t *testing.T) {
	s := &benchRun{cfg: Config{Rounds: 3, For: time.Millisecond, Progress: io.Discard}}
	s.add(subject{
		callers: 1, usage: ownUsage, op: func(context.Context) error { return errors.New("it broke") }, restart: func() error { return nil },
	})
	if err := s.measure(t.Context()); err != nil {
		t.Fatal(err)
	}
	if r := s.rows()[0]; !strings.Contains(r.Error, "it broke") || r.Restarts != maxAttempts-1 {
		t.Errorf("%+v", r)
	}
}
