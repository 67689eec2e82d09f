package nodetest_test

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
)

// TestFailing is the subject of the other tests in this file, which run it in a process of its own.
func TestFailing(t *testing.T) {
	switch os.Getenv("FAILURE") {
	case "chaos":
		runs := 0
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			sim.Deploy("a", publishName)
			sim.Deploy("b", publishName)
			sim.Chaos(30 * time.Second)
			if runs++; runs == 3 || os.Getenv("AT_ONCE") != "" {
				t.Error("an order is lost")
			}
		})
	case "typo":
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) { sim.Partition("nobody") })
	case "partition of all":
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			sim.Start("a")
			sim.Start("b")
			sim.Partition("a", "b")
		})
	case "setup":
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			runs := 0
			sim.Deploy("a", func(context.Context, *vatwork.Node) error {
				if runs++; runs > 1 {
					panic("registered twice")
				}
				return nil
			})
			sim.Chaos(20 * time.Second)
		})
	case "dead node":
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			sim.Deploy("a", publishName)
			escalate(t, sim.Node("a"))
			sim.Chaos(time.Second)
		})
	case "lost line":
		nodetest.Simulate(t, loseLine)
	case "incidents":
		nodetest.Simulate(t, provokeIncidents)
	case "failures":
		nodetest.Simulate(t, leaveFailures)
	case "nested":
		synctest.Test(t, func(t *testing.T) { nodetest.Simulate(t, nil) })
	}
}

// runFailing runs TestFailing, and checks that its output has all the wanted texts.
func runFailing(t *testing.T, env, args []string, want ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], append(args, "-test.run=^TestFailing$")...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	for _, text := range want {
		if err == nil || !strings.Contains(string(out), text) {
			t.Fatalf("want a failure with %q, got %v:\n%s", text, err, out)
		}
	}
	return string(out)
}

// A failure has the seed, its command, and a timeline. The command gives the same faults at the same times.
func TestReport(t *testing.T) {
	first := runFailing(t, []string{"FAILURE=chaos"}, []string{"-nodetest.verbose"}, "an order is lost", `s a: INFO msg="node started"`,
		"go test github.com/vatwork/vatwork/nodetest -run '^TestFailing$' -nodetest.seed=3\n")
	again := runFailing(t, []string{"FAILURE=chaos", "AT_ONCE=1"}, []string{"-nodetest.seed=3"}, "seed=3")
	faults := regexp.MustCompile(`[0-9.]+s == (partition|drop|lose|reset|crash|power|stop|heal).*`)
	if a, b := faults.FindAllString(first, -1), faults.FindAllString(again, -1); len(a) < 3 || !slices.Equal(a, b) {
		t.Errorf("the faults of one seed were %q, and then %q", a, b)
	}
}

func TestMisuse(t *testing.T) {
	runFailing(t, []string{"FAILURE=typo"}, nil, `no node or client "nobody"`, "-nodetest.seed=1")
	runFailing(t, []string{"FAILURE=partition of all"}, nil, "leaves nobody on the other side")
	runFailing(t, []string{"FAILURE=nested"}, nil, "has its own synctest bubble")
}

func TestSetupPanicsInChaos(t *testing.T) {
	runFailing(t, []string{"FAILURE=setup"}, nil, "node a: panic: registered twice", "== start a", "-nodetest.seed=")
}
