package main

import (
	"os"
	"os/exec"
	"regexp"
	"testing"
)

// TestMain runs the program if the test starts this binary again. That is quicker than building it.
func TestMain(m *testing.M) {
	if os.Getenv("RUN_MAIN") != "" {
		main()
		return
	}
	os.Setenv("RUN_MAIN", "1")
	m.Run()
}

func TestJobsOutlastSchedulerAndStop(t *testing.T) {
	const want = `^a third job: .*the worker is busy.*\nthe scheduler has exited.*\n` +
		`((one builds app.*\n){3}(two builds docs.*\n){3}|(two builds app.*\n){3}(one builds docs.*\n){3})the workers have exited\n$`
	cmd := exec.CommandContext(t.Context(), must(os.Executable()))
	cmd.Stderr = t.Output()
	if out, err := cmd.Output(); err != nil || !regexp.MustCompile(want).Match(out) {
		t.Errorf("got %v and this output, want %s:\n%s", err, want, out)
	}
}
