package conformance

import (
	"os"
	"slices"
	"strings"
	"testing"
)

const listFile = "failing.txt"

// A list is the lines of failing.txt.
type list []line

// A line is a pattern of cells that fail, or a comment.
type line struct {
	text    string
	pattern set // 0 for a comment, which matches no cell
}

func readList(t *testing.T) (l list) {
	data, err := os.ReadFile(listFile)
	if err != nil {
		t.Fatal(err)
	}
	for text := range strings.Lines(string(data)) {
		next := line{text: strings.TrimSpace(text)}
		if next.text != "" && next.text[0] != '#' {
			if next.pattern, err = parsePattern(next.text); err != nil {
				t.Fatalf("%s:%d: %v", listFile, len(l)+1, err)
			}
		}
		l = append(l, next)
	}
	return l
}

func (l list) write(t *testing.T) {
	if err := os.WriteFile(listFile, []byte(l.String()), 0o644); err != nil {
		t.Error(err)
	}
}

func (l list) String() string {
	var text strings.Builder
	for _, line := range l {
		text.WriteString(line.text + "\n")
	}
	return text.String()
}

func (l list) has(cell set) bool {
	return slices.ContainsFunc(l, func(line line) bool { return line.pattern.matches(cell) })
}

// update returns a list that agrees with the cells that ran, which are the keys of failed. Other cells of the suite keep
// their verdicts, unless all cells of their line that ran have passed. Lines that are still true stay as they are.
func (l list) update(suite []set, failed map[set]bool) (updated list) {
	l = slices.DeleteFunc(slices.Clone(l), func(line line) bool {
		outcomes := map[bool]bool{}
		for cell, hasFailed := range failed {
			outcomes[hasFailed] = outcomes[hasFailed] || line.pattern.matches(cell)
		}
		return outcomes[false] && !outcomes[true]
	})
	var failing, passing []set
	for _, cell := range suite {
		if hasFailed, hasRun := failed[cell]; hasFailed || !hasRun && l.has(cell) {
			failing = append(failing, cell)
		} else {
			passing = append(passing, cell)
		}
	}
	isTrue := func(line line) bool { return !slices.ContainsFunc(passing, line.pattern.matches) }
	intact := slices.DeleteFunc(slices.Clone(l), func(line line) bool { return !isTrue(line) })
	failing = slices.DeleteFunc(failing, intact.has)
	// describe adds lines for the failing cells within a pattern.
	describe := func(within set) {
		for slices.ContainsFunc(failing, within.matches) {
			pattern := bestPattern(within, failing, passing)
			updated = append(updated, line{pattern.String(), pattern})
			failing = slices.DeleteFunc(failing, pattern.matches)
		}
	}
	for _, line := range l {
		if isTrue(line) {
			updated = append(updated, line)
		} else {
			describe(line.pattern)
		}
	}
	for g := range guarantee.all.values() {
		describe(^guarantee.except(g))
	}
	return updated
}

// bestPattern returns a pattern that matches many of the failing cells within the given one, and no passing cell.
func bestPattern(within set, failing, passing []set) (best set) {
	most := 0
	for _, seed := range failing {
		if !within.matches(seed) || best.matches(seed) {
			continue
		}
		pattern := generalize(seed, within, failing, passing)
		if n := countMatches(pattern, failing); n > most {
			best, most = pattern, n
		}
	}
	return best
}

// generalize returns a pattern that matches seed, many other failing cells, and no passing one. It drops values that seed
// lacks until no passing cell is left.
func generalize(seed, within set, failing, passing []set) set {
	within &= 1<<len(valueNames) - 1
	pattern := within
	for {
		passing := slices.DeleteFunc(slices.Clone(passing), func(cell set) bool { return !pattern.matches(cell) })
		if len(passing) == 0 {
			break
		}
		var next set
		bestScore := -1.0
		for _, d := range dimensions {
			for value := range (pattern & d.all).values() {
				narrower := pattern &^ value
				if seed.has(value) {
					narrower = pattern &^ d.except(value)
				}
				good, bad := countMatches(narrower, failing), countMatches(narrower, passing)
				if score := float64(good) / float64(good+bad+2); bad < len(passing) && score > bestScore {
					next, bestScore = narrower, score
				}
			}
		}
		pattern = next
	}
	// Keep only the values that were seen to fail, except in dimensions that don't seem to matter.
	var seen set
	for _, cell := range failing {
		if pattern.matches(cell) {
			seen |= cell
		}
	}
	for _, d := range dimensions {
		if wider := seen | within&d.all; (seen&d.all).size() > 1 && countMatches(wider, passing) == 0 {
			seen = wider
		}
	}
	return seen
}

func countMatches(pattern set, cells []set) (n int) {
	for _, cell := range cells {
		if pattern.matches(cell) {
			n++
		}
	}
	return n
}

func TestUpdate(t *testing.T) {
	suite, before := cover(2), list{{text: "# the cause"}}
	for _, text := range []string{"kept host-stops", "order find"} {
		pattern, _ := parsePattern(text)
		before = append(before, line{text, pattern})
	}
	// A run of the durable cells finds one fault fixed, another one half fixed, and a new one.
	failsNow := func(cell set) bool { return cell.has(kept, hostStops, remote|client) || cell.has(direct, crash) }
	failed := map[set]bool{}
	for _, cell := range suite {
		if cell.has(durable) {
			failed[cell] = failsNow(cell)
		}
	}
	after := before.update(suite, failed)
	for _, cell := range suite {
		want := failsNow(cell)
		if !cell.has(durable) {
			want = cell.has(kept, hostStops)
		}
		if after.has(cell) != want {
			t.Errorf("%v: listed is %v, want %v, in:\n%v", cell, !want, want, after)
		}
	}
	if after[0] != before[0] {
		t.Errorf("the comment is gone:\n%v", after)
	}
}
