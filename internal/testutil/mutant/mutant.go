package mutant

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Break returns the test program of the package in the current folder, in which the only occurrence of line in a file is replaced.
func Break(t *testing.T, file, line, replacement string) string {
	t.Helper()
	Check(t, file, line)
	return Build(t, map[string]string{file: strings.Replace(Read(t, file), line, replacement, 1)})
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
