package programs

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// These are the quick tests of the comparison itself.

// TestSeedsKeepTheirPrograms notices a change to the generator, which would make seeds.txt meaningless.
func TestSeedsKeepTheirPrograms(t *testing.T) {
	var all []byte
	for seed := range uint64(300) {
		all = fmt.Appendln(all, cellOf(seed+1))
	}
	if got, want := digest(all), "14e22ddea4e59a3d"; got != want {
		t.Errorf("the programs have the digest %s, want %s: find the seeds of seeds.txt again, and then update this test", got, want)
	}
	if len(readList(t)) == 0 {
		t.Error("seeds.txt is empty")
	}
}

func TestFirstSeedsCoverAllPairs(t *testing.T) {
	isCovered := map[int]bool{}
	for seed := range uint64(100) {
		for _, pair := range cellOf(seed + 1).pairs() {
			isCovered[pair] = true
		}
	}
	r := rand.New(rand.NewPCG(1, 1)) // not the sample that they were picked from
	for range 3000 {
		c := draw(r, nil)
		if slices.ContainsFunc(c.pairs(), func(pair int) bool { return !isCovered[pair] }) {
			t.Fatalf("the first seeds lack a pair of %v", c)
		}
	}
}

func TestJudge(t *testing.T) {
	for _, c := range []struct {
		name, measure string
		these, others []float64
		want          []verdict
	}{
		{"within the margin", "main.wait", []float64{4.9}, []float64{2}, nil},
		{"over the margin", "main.wait", []float64{5.1}, []float64{2}, []verdict{worse}},
		{"one run is fine", "main.wait", []float64{9, 9, 2}, []float64{2, 2, 2}, nil},
		{"the other is sometimes as slow", "main.wait", []float64{9, 9, 9}, []float64{2, 9, 2}, nil},
		{"faster", "main.wait", []float64{2}, []float64{9}, []verdict{better}},
		{"both are slow", "main.wait", []float64{60}, []float64{60}, []verdict{far}},
		{"a smaller share", "cluster.share", []float64{20}, []float64{50}, []verdict{worse}},
		{"a larger share", "cluster.share", []float64{50}, []float64{20}, []verdict{better}},
		{"a failed Close", "cluster.close-errors", []float64{1}, []float64{0}, []verdict{worse}},
		{"one lost report", "reports.missed", []float64{1}, []float64{0}, []verdict{worse}},
	} {
		results := func(values []float64) (all []result) {
			for _, v := range values {
				all = append(all, result{Measures: map[string]float64{c.measure: v}})
			}
			return all
		}
		p := plan{Event: "none", Jobs: []job{{Name: "main", Shape: "pairs", Lanes: 1, Steps: 1, Takes: 2 * time.Second}}}
		var got []verdict
		for _, f := range judge(p, results(c.these), results(c.others)) {
			got = append(got, f.verdict)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestMostOvertaken(t *testing.T) {
	at := func(sent, done int64) item { return item{sent: time.Unix(sent, 0), done: time.Unix(done, 0)} }
	queues := map[string][]item{"hub": {at(0, 10), at(1, 2), at(3, 4), at(5, 6), at(7, 11)}, "other": {at(3, 4)}}
	if got := mostOvertaken(queues, 2*time.Second); got != 2 {
		t.Errorf("got %d, want 2", got)
	}
}

// TestExcuses uses the seeds 112 and 126, which have the shape rounds, and 120, which doesn't.
func TestExcuses(t *testing.T) {
	for line, want := range map[string][]uint64{
		"fault 112 abc main.*: why":                   {112},
		"intended 112 abc x|main.* shape=rounds: why": {112, 126},
		"found 112 abc main.* shape=rounds: why":      nil,
		"fault 112 def main.* shape=rounds: why":      nil,
		"fault 112 abc main.done shape=rounds: why":   nil,
	} {
		e, err := parseEntry(line)
		got := slices.DeleteFunc([]uint64{112, 120, 126}, func(seed uint64) bool { return !e.excuses(seed, "abc", "main.wait") })
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: excuses %v, want %v; error: %v", line, got, want, err)
		}
	}
	for line := range strings.Lines("fault 112 abc main.*\nfault 0 abc main.*: why\nfault 120 abc main.* shape=rounds: why") {
		if _, err := parseEntry(line); err == nil {
			t.Errorf("accepted %s", line)
		}
	}
}
