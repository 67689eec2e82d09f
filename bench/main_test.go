package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/vatwork/vatwork/bench/suite"
)

// asCommand is the variable that makes the test binary the command.
const asCommand = "VATWORK_BENCH_AS_COMMAND"

func TestMain(m *testing.M) {
	suite.ServePeer()
	if os.Getenv(asCommand) != "" {
		os.Exit(run(os.Args[1:]))
	}
	if way := os.Getenv(asBlocker); way != "" {
		if err := serveBlockers(blocker{computes: way == "computes"}); err != nil {
			log.Fatal(err)
		}
		return
	}
	goleak.VerifyTestMain(m)
}

// bench runs the command to its end.
func bench(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), self, args...)
	cmd.Env = append(os.Environ(), asCommand+"=1",
		"GORACE=atexit_sleep_ms=0") // otherwise the race detector makes each process sleep for a second
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	err = cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

func TestCommandWritesResults(t *testing.T) {
	folder := t.TempDir()
	page, rows, plots := filepath.Join(folder, "README.md"), filepath.Join(folder, "rows.json"), filepath.Join(folder, "plots")
	if err := os.WriteFile(page, []byte("head\n<!-- results -->\n<!-- end of results -->\ntail\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	code, stdout, stderr := bench(t, "shortened", "--rounds", "1", "--for", "1ms", "--json", rows, "--plot", plots, "--readme", page)
	if code != exitOK {
		t.Fatalf("exit code %d\n%s", code, stderr)
	}
	var got []suite.Row
	if err := json.Unmarshal(read(t, rows), &got); err != nil || len(got) == 0 {
		t.Fatalf("the JSON file has %d rows, error %v", len(got), err)
	}
	if n := strings.Count(stdout, "\n"); n != len(got)+2 {
		t.Errorf("printed %d lines for %d rows, want two more: a title and a head\n%s", n, len(got), stdout)
	}
	if !bytes.Contains(read(t, filepath.Join(plots, "shortened.svg")), []byte("<svg")) {
		t.Error("shortened.svg is no SVG file")
	}
	if text := string(read(t, page)); !strings.Contains(text, "![shortened](plots/shortened.svg)") || !strings.HasSuffix(text, "tail\n") {
		t.Errorf("the page lacks the plot or its last line:\n%s", text)
	}
}

func TestCommandWritesProfiles(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "profiles")
	code, stdout, stderr := bench(t, "actors", "--only", "^topic.*tcp.* vatwork", "--rounds", "1", "--many", "1000", "--profile", folder)
	if code != exitOK || strings.Count(stdout, "\n") != 3 || strings.Contains(stdout, "failed") {
		t.Fatalf("exit code %d, want one row\n%s%s", code, stdout, stderr)
	}
	files, _ := filepath.Glob(filepath.Join(folder, "topic-*-vatwork.[12].*"))
	if len(files) != 6 {
		t.Errorf("profiles %q, want three for each of two processes", files)
	}
	for _, name := range files {
		if len(read(t, name)) == 0 {
			t.Errorf("%s is empty", name)
		}
	}
}

func read(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestWrongCommandLines(t *testing.T) {
	for _, tt := range []struct {
		name string
		args []string
		want string
	}{
		{"no name", nil, "want one NAME, got 0 arguments; the names are serving, calls, "},
		{"unknown name", []string{"nonesuch"}, `no bench is called "nonesuch"; the names are serving, calls, `},
		{"no rounds", []string{"local", "--rounds", "0"}, "--rounds and --many must be 1 or more"},
		{"negative time", []string{"local", "--for", "-1s"}, "--for must not be negative"},
		{"wrong regexp", []string{"local", "--only", "x64["}, "--only: error parsing regexp"},
		{"nothing to measure", []string{"local", "--only", "nonesuch"}, `--only: no row of local matches "nonesuch"`},
		{"no page", []string{"local", "--readme", "/nowhere/page.md"}, "/nowhere/page.md"},
		{"folder for plots is a file", []string{"local", "--plot", "/dev/null/plots"}, "/dev/null"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			code, _, stderr := bench(t, tt.args...)
			if code != exitUsage || !strings.Contains(stderr, tt.want) {
				t.Errorf("bench %q: exit code %d, error %q, want %d, %q", tt.args, code, stderr, exitUsage, tt.want)
			}
		})
	}
}
