//go:build linux

package cluster

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// calls has the calls of a phase, as recorded by the nodes.
type calls struct {
	answered, failed, notFound int
	failures                   map[string]int // by error, without names and numbers
	times                      []time.Duration
	violations                 []string
}

// readCalls returns the calls of each phase. It compares the calls that were made with those that ran.
func readCalls(folders []string) (map[string]*calls, error) {
	phases := map[string]*calls{}
	of := func(id string) *calls {
		phase, _, _ := strings.Cut(id, "/")
		if phases[phase] == nil {
			phases[phase] = &calls{failures: map[string]int{}}
		}
		return phases[phase]
	}
	ran := map[string]int{}
	if err := readLines(folders, "ran", func(id string) error { ran[id]++; return nil }); err != nil {
		return nil, err
	}
	for id, times := range ran {
		if times > 1 {
			of(id).violated("call %s has run %d times", id, times)
		}
	}
	err := readLines(folders, "made", func(line string) error {
		fields := strings.SplitN(line, "\t", 3)
		if len(fields) != 3 {
			return fmt.Errorf("malformed line %q", line)
		}
		id, outcome := fields[0], fields[2]
		took, err := strconv.Atoi(fields[1])
		if err != nil {
			return fmt.Errorf("malformed line %q", line)
		}
		of(id).end(id, outcome, ran[id] > 0, time.Duration(took)*time.Millisecond)
		return nil
	})
	for _, c := range phases {
		slices.Sort(c.times)
	}
	return phases, err
}

// withoutNames matches vat ids, names of nodes, addresses and numbers in an error.
var withoutNames = regexp.MustCompile(`(ed25519:)?[0-9a-f]{8,}|host\d+|\d+(\.\d+){3}(:\d+)?|\d+`)

// end counts a finished call.
func (c *calls) end(id, outcome string, hasRun bool, took time.Duration) {
	if outcome == notFound {
		c.notFound++
		return
	}
	c.times = append(c.times, took)
	switch {
	case outcome == unanswered:
		c.violated("call %s had no answer within %v", id, patience)
	case outcome != answered:
		c.failed++
		c.failures[withoutNames.ReplaceAllString(outcome, "…")]++
	case !hasRun:
		c.violated("call %s was answered, and has not run", id)
	default:
		c.answered++
	}
}

func (c *calls) violated(format string, args ...any) {
	c.violations = append(c.violations, fmt.Sprintf(format, args...))
}

// share returns the duration within which a share of the calls finished.
func (c *calls) share(s float64) time.Duration {
	if len(c.times) == 0 {
		return 0
	}
	return c.times[min(int(s*float64(len(c.times))), len(c.times)-1)]
}

// readLines calls f with each line of a file in each folder.
func readLines(folders []string, name string, f func(string) error) error {
	for _, folder := range folders {
		file, err := os.Open(filepath.Join(folder, name))
		if err != nil {
			return err
		}
		defer file.Close()
		lines := bufio.NewScanner(file)
		for lines.Scan() {
			if err := f(lines.Text()); err != nil {
				return fmt.Errorf("%s: %w", file.Name(), err)
			}
		}
		if err := lines.Err(); err != nil {
			return err
		}
	}
	return nil
}

// TestReadCalls reads journals with different errors of a call. Each error is counted once.
func TestReadCalls(t *testing.T) {
	for _, tt := range []struct {
		name, ran, made string
		want            calls // only its counts
		violations      int
	}{
		{"answered", "p/1\n", "p/1\t5\t\n", calls{answered: 1}, 0},
		{"failed before it ran", "", "p/1\t5\tdisconnected: lost\n", calls{failed: 1}, 0},
		{"failed after it ran", "p/1\n", "p/1\t5\tdisconnected: lost\n", calls{failed: 1}, 0},
		{"nothing found", "", "p/1\t5\tnot found\n", calls{notFound: 1}, 0},
		{"caller killed", "p/1\n", "", calls{}, 0},
		{"answered, not run", "", "p/1\t5\t\n", calls{}, 1},
		{"run twice", "p/1\np/1\n", "p/1\t5\t\n", calls{answered: 1}, 1},
		{"unanswered", "p/1\n", "p/1\t5\tunanswered\n", calls{}, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			folder := t.TempDir()
			for name, text := range map[string]string{"ran": tt.ran, "made": tt.made} {
				if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			phases, err := readCalls([]string{folder})
			if err != nil {
				t.Fatal(err)
			}
			got := phases["p"]
			if got == nil {
				got = &calls{}
			}
			if got.answered != tt.want.answered || got.failed != tt.want.failed || got.notFound != tt.want.notFound || len(got.violations) != tt.violations {
				t.Errorf("readCalls() = %+v, want %+v and %d violations", got, tt.want, tt.violations)
			}
		})
	}
}
