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

// TestSchedulerCarriesNoLog also runs workers without an address, which shows that the scheduler's count works.
func TestSchedulerCarriesNoLog(t *testing.T) {
	for listen, want := range map[string]string{
		"127.0.0.1:0": `^(building.*\n){3}the scheduler has exited\n(building.*\n){3}the scheduler carried 0 of the log's 150 bytes\n$`,
		"":            `the scheduler carried [1-9]`,
	} {
		t.Run("listen="+listen, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), must(os.Executable()), "-listen", listen)
			cmd.Stderr = t.Output()
			if out, err := cmd.Output(); err != nil || !regexp.MustCompile(want).Match(out) {
				t.Errorf("got %v and this output, want %s:\n%s", err, want, out)
			}
		})
	}
}
