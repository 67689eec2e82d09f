package mutant

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Break returns the test program of the package in the current folder, in which the only occurrence of line in a file is replaced.
func Break(t *testing.T, file, line, replacement string) string {
	t.Helper()
	Check(t, file, line)
	return Build(t, map[string]string{file: strings.Replace(Read(t, file), line, replacement, 1)})
}

// A Plant is a bug, and the test that has to catch it.
type Plant struct {
	File, Line, Broken string   // see Break
	Test               string   // for -run, in the package in the current folder
	Flags              []string // of the test program
	Symptom            string   // matches the test's report of this bug
}

// Try expects the test to pass without the bug, and to fail with it. It skips t if the test is skipped.
func (p Plant) Try(t *testing.T) {
	t.Helper()
	run := func(program string) ([]byte, error) {
		return exec.Command(program, append([]string{"-test.v", "-test.timeout=10m", "-test.run=" + p.Test}, p.Flags...)...).CombinedOutput()
	}
	out, err := run(Build(t, nil))
	if bytes.Contains(out, []byte("\n--- SKIP")) {
		t.Skipf("%s", out)
	}
	if err != nil {
		t.Fatalf("%s fails without the bug: %v\n%s", p.Test, err, out)
	}
	out, err = run(Break(t, p.File, p.Line, p.Broken))
	symptom := regexp.MustCompile(p.Symptom).Find(out)
	if err == nil || symptom == nil {
		t.Fatalf("with the bug, %s doesn't fail with %q: %v\n%s", p.Test, p.Symptom, err, out)
	}
	t.Logf("%s passes without the bug, and catches it: %s", p.Test, symptom)
}

// Check fails t unless a file has line exactly once.
func Check(t *testing.T, file, line string) {
	t.Helper()
	if n := strings.Count(Read(t, file), line); n != 1 {
		t.Fatalf("%s has %q %d times, want once", file, line, n)
	}
}

// Read returns the text of a file.
func Read(t *testing.T, file string) string {
	t.Helper()
	source, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(source)
}

// Build returns the test program of the package in the current folder, with other texts for some files.
func Build(t *testing.T, files map[string]string) string {
	t.Helper()
	dir, replace := t.TempDir(), map[string]string{}
	write := func(name string, text []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for name, text := range files {
		path, err := filepath.Abs(name)
		if err != nil {
			t.Fatal(err)
		}
		replace[path] = write(fmt.Sprint(len(replace), ".go"), []byte(text))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	test := filepath.Join(dir, "mutant.test")
	cmd := exec.Command("go", "test", "-c", "-vet=off", "-overlay", write("overlay.json", overlay), "-o", test, ".")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return test
}
