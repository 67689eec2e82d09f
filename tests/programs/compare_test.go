package programs

import (
	"flag"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

var (
	againstFlag  = flag.String("against", "", "compare with this `commit`")
	commitFlag   = flag.String("commit", "", "judge this `commit` instead of the work tree")
	seedsFlag    = flag.String("seeds", "listed", "the seeds, such as 7,20..40; listed stands for those in seeds.txt")
	measuresFlag = flag.Bool("measures", false, "print all findings, and each run's measures and notes")
)

// confirmations is the number of runs on each side that have to agree before a seed is worse.
const confirmations = 3

// TestCompare fails if a program is worse off than on the commit -against, unless seeds.txt says why.
func TestCompare(t *testing.T) {
	if *againstFlag == "" {
		return
	}
	c := comparison{this: newBuild(t, *commitFlag), other: newBuild(t, *againstFlag), list: readList(t)}
	if c.this.dir == c.other.dir {
		c.this.first = confirmations
	}
	seeds, err := parseSeeds(*seedsFlag, c.list)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.other.program(); err != nil {
		t.Fatal(err)
	}

	var mu sync.Mutex
	var all errgroup.Group
	all.SetLimit(runtime.GOMAXPROCS(0))
	seedsWith := map[verdict][]uint64{}
	for _, seed := range seeds {
		all.Go(func() error {
			found, details, err := c.compare(seed)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				t.Errorf("seed %d: %v\n%v", seed, cellOf(seed), err)
			}
			var text strings.Builder
			for _, f := range found {
				if !slices.Contains(seedsWith[f.verdict], seed) {
					seedsWith[f.verdict] = append(seedsWith[f.verdict], seed)
				}
				if f.verdict != better || *measuresFlag {
					fmt.Fprintf(&text, "    %s: %s: %s\n", f.verdict, f.measure, f.text)
				}
			}
			if *measuresFlag {
				text.WriteString(details)
			}
			if text.Len() > 0 {
				fmt.Fprintf(t.Output(), "seed %d: %v\n%s", seed, cellOf(seed), &text)
			}
			return nil
		})
	}
	_ = all.Wait() // The seeds report their own errors.

	t.Logf("%d seeds on %s against %s; %d new runs took %.0f CPU seconds", len(seeds), c.this.name, c.other.name,
		runs.Load(), time.Duration(cpuTime.Load()).Seconds())
	for _, v := range []verdict{better, far, listed, worse} {
		slices.Sort(seedsWith[v])
		t.Logf("%s: %d %v", v, len(seedsWith[v]), seedsWith[v])
	}
	for _, e := range c.list {
		if e.kind == "fault" && e.isAbout(c.other.name) && slices.Contains(seeds, e.seed) && !slices.Contains(seedsWith[listed], e.seed) {
			t.Logf("Seed %d didn't show its listed fault. If that is fixed, change its line in seeds.txt to \"found\".", e.seed)
		}
	}
	if bad := seedsWith[worse]; len(bad) > 0 {
		t.Errorf("Fix what is worse, or list it in seeds.txt. For details:\n"+
			"go test ./tests/programs -v -run Compare -measures -commit=%s -against=%s -seeds=%d", *commitFlag, *againstFlag, bad[0])
	}
}

// listed replaces worse for a finding that seeds.txt excuses.
const listed verdict = "worse, but listed"

type comparison struct {
	this, other build
	list        []entry
}

// compare runs a seed on both builds, and again while something looks worse.
func (c comparison) compare(seed uint64) (found []finding, details string, err error) {
	p := cellOf(seed).plan(seed)
	var results [2][]result
	for n := range 2 * confirmations {
		side := n % 2
		b := []build{c.this, c.other}[side]
		r, err := b.run(p, n/2)
		if err != nil {
			return nil, details, err
		}
		results[side] = append(results[side], r)
		details += fmt.Sprintf("    %s: %s\n        %s\n", b.name, formatMeasures(r), strings.Join(r.Notes, "\n        "))
		if n == 0 {
			continue
		}
		found = judge(p, results[0], results[1])
		for i, f := range found {
			j := slices.IndexFunc(c.list, func(e entry) bool { return e.excuses(seed, c.other.name, f.measure) })
			if f.verdict == worse && j >= 0 {
				found[i].verdict, found[i].text = listed, fmt.Sprintf("%s (%s: %s)", f.text, c.list[j].kind, c.list[j].reason)
			}
		}
		if !slices.ContainsFunc(found, func(f finding) bool { return f.verdict == worse }) {
			break
		}
	}
	return found, details, nil
}

func parseSeeds(text string, list []entry) (seeds []uint64, err error) {
	for part := range strings.SplitSeq(text, ",") {
		if part == "listed" {
			for _, e := range list {
				seeds = append(seeds, e.seed)
			}
			continue
		}
		from, to, isRange := strings.Cut(part, "..")
		if !isRange {
			to = from
		}
		first, err1 := strconv.ParseUint(from, 10, 63)
		last, err2 := strconv.ParseUint(to, 10, 63)
		if err1 != nil || err2 != nil || first == 0 || last < first || last-first > 1e6 {
			return nil, fmt.Errorf("-seeds has %q: want a positive number, a range of at most a million such as 1..200, or listed", part)
		}
		for seed := first; seed <= last; seed++ {
			seeds = append(seeds, seed)
		}
	}
	if len(seeds) == 0 {
		return nil, fmt.Errorf("-seeds %s selects nothing", text)
	}
	slices.Sort(seeds)
	return slices.Compact(seeds), nil
}

func formatMeasures(r result) string {
	var words []string
	for _, name := range slices.Sorted(maps.Keys(r.Measures)) {
		words = append(words, fmt.Sprintf("%s=%.4g", name, r.Measures[name]))
	}
	return strings.Join(words, " ")
}
