//go:build unix

package repo

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// unlucky is a package that fails in some way until it has run as often as the file tries has bytes, and a test that has to run
// whenever the package does not finish.
const unlucky = `package unlucky

import (
	"os"
	"testing"
	"time"
)

// fails reports whether this is one of the first runs, which fail.
func fails() bool {
	left, _ := os.ReadFile("tries")
	if len(left) == 0 {
		return false
	}
	os.WriteFile("tries", left[1:], 0o600)
	return true
}

func TestUnlucky(t *testing.T) {
	t.Run("needed", func(t *testing.T) {})
	t.Run("part", func(t *testing.T) {
		if fails() {
			FAILURE
		}
	})
}

func TestNext(t *testing.T) { time.Sleep(time.Millisecond); os.WriteFile("next", nil, 0o600) }
`

// TestFailedByChance shows which failures stop a run, and which are named at its end.
func TestFailedByChance(t *testing.T) {
	for _, c := range []struct {
		name, failure string
		tries         int
		want          string // how the last line begins, and "" if the run fails
	}{
		{"twice", `t.Error("no luck")`, 2, "failed by chance: unlucky TestUnlucky"},
		{"three times", `t.Error("no luck")`, 3, ""},
		{"panic", `panic("no luck")`, 1, "failed by chance: unlucky"},
		{"time-out", `time.Sleep(time.Hour)`, 1, "failed by chance: unlucky"},
		{"does not build", `nonsense`, 0, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			folder := t.TempDir()
			for name, text := range map[string]string{
				"go.mod": "module unlucky\n", "tries": strings.Repeat("x", c.tries),
				"unlucky_test.go": strings.Replace(unlucky, "FAILURE", c.failure, 1),
			} {
				if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			cmd := exec.Command(filepath.Join(repository(t), ".ci", "test"), ".", "-timeout", "2s")
			cmd.Dir, cmd.Env = folder, append(os.Environ(), "GOWORK=off", "PWD="+folder, "FAILED_BY_CHANCE=")
			out, err := cmd.CombinedOutput()
			lines := strings.Split(strings.TrimSpace(string(out)), "\n")
			if last := lines[len(lines)-1]; (err == nil) != (c.want != "") || !strings.HasPrefix(last, c.want) {
				t.Errorf("%v, want a last line that begins with %q:\n%s", err, c.want, out)
			}
			if c.want == "" {
				return
			}
			if _, err := os.Stat(filepath.Join(folder, "next")); err != nil {
				t.Errorf("the next test did not run: %v\n%s", err, out)
			}
		})
	}
}
