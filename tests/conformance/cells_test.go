package conformance

import (
	"cmp"
	"fmt"
	"iter"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// A set is a set of values, with one bit for each. A cell is a set with exactly one value of each dimension. A pattern is a
// set with at least one, and matches the cells that are its subsets.
type set uint64

// A dimension is a set of values that exclude each other.
type dimension struct{ all set }

var (
	dimensions []*dimension
	valueNames []string // by bit
)

func newDimension() *dimension {
	d := new(dimension)
	dimensions = append(dimensions, d)
	return d
}

func (d *dimension) add(name string) set {
	if len(valueNames) == 64 || slices.Contains(valueNames, name) {
		panic("no room for the value, or its name is taken: " + name)
	}
	value := set(1) << len(valueNames)
	valueNames = append(valueNames, name)
	d.all |= value
	return value
}

func (d *dimension) except(values set) set { return d.all &^ values }

// has reports whether s has a value from each of the sets.
func (s set) has(sets ...set) bool {
	for _, other := range sets {
		if s&other == 0 {
			return false
		}
	}
	return true
}

func (s set) matches(cell set) bool { return cell&^s == 0 }

func (s set) size() int { return bits.OnesCount64(uint64(s)) }

// bit returns the position of a single value.
func (s set) bit() int { return bits.TrailingZeros64(uint64(s)) }

func (s set) values() iter.Seq[set] {
	return func(yield func(set) bool) {
		for rest := s; rest != 0 && yield(rest&-rest); rest &= rest - 1 {
		}
	}
}

// String returns a word for each dimension that s restricts, with "|" between alternatives.
func (s set) String() string {
	var words []string
	for _, d := range dimensions {
		var names []string
		for value := range (s & d.all).values() {
			names = append(names, valueNames[value.bit()])
		}
		if len(names) > 0 && len(names) < d.all.size() {
			words = append(words, strings.Join(names, "|"))
		}
	}
	return strings.Join(words, " ")
}

// parsePattern is the inverse of String. It also accepts commas between words, as in the names of tests.
func parsePattern(text string) (pattern set, _ error) {
	for _, name := range strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \t,|", r) }) {
		bit := slices.Index(valueNames, name)
		if bit < 0 {
			return 0, fmt.Errorf("unknown value %q: want some of %s", name, strings.Join(valueNames, ", "))
		}
		pattern |= 1 << bit
	}
	for _, d := range dimensions {
		if !pattern.has(d.all) {
			pattern |= d.all
		}
	}
	return pattern, nil
}

// exclusion returns the reason why no cell has all these values, or "". The further rules apply beside the general ones.
func exclusion(values set, further ...rule) string {
	for _, all := range [][]rule{further, rules} {
		for _, r := range all {
			if values.has(r.sets...) {
				return r.reason
			}
		}
	}
	return ""
}

// subsets calls f with each combination of n of the values, together with base.
func subsets(values set, n int, base set, f func(set)) {
	if n == 0 {
		f(base)
		return
	}
	for value := range values.values() {
		values &^= value
		subsets(values, n-1, base|value, f)
	}
}

// cover returns cells that have each possible combination of n values, for each guarantee. It is deterministic, and the
// cells for n include those for n-1.
func cover(n int, further ...rule) (cells []set) {
	for g := range guarantee.all.values() {
		c := covering{guarantee: g, further: further, rand: rand.New(rand.NewPCG(uint64(g), 0))}
		for strength := 2; strength <= n; strength++ {
			c.extend(strength)
		}
		cells = append(cells, c.cells...)
	}
	return cells
}

// thin returns a few of the cells that together have the same pairs of values. Here, a guarantee counts as a value like any other.
func thin(cells []set) (chosen []set) {
	var partners [64]set // by a value's bit
	for {
		best, most := set(0), 0
		for _, cell := range cells {
			gain := 0
			for value := range cell.values() {
				gain += (cell &^ partners[value.bit()]).size()
			}
			if gain > most {
				best, most = cell, gain
			}
		}
		if most == 0 {
			return chosen
		}
		chosen = append(chosen, best)
		for value := range best.values() {
			partners[value.bit()] |= best
		}
	}
}

// share returns every nth cell, beginning with cell i.
func share(cells []set, i, n int) (chosen []set) {
	for ; i < len(cells); i += n {
		chosen = append(chosen, cells[i])
	}
	return chosen
}

// A covering is a covering array under construction.
type covering struct {
	guarantee set
	further   []rule
	rand      *rand.Rand
	cells     []set
	strength  int
	covered   map[set]bool
}

func (c *covering) extend(strength int) {
	c.strength, c.covered = strength, map[set]bool{}
	for _, cell := range c.cells {
		c.mark(cell)
	}
	// The combinations of the largest dimensions need the most cells, which then cover the others on the way.
	all := combinations(strength)
	c.rand.Shuffle(len(all), func(i, k int) { all[i], all[k] = all[k], all[i] })
	slices.SortStableFunc(all, func(a, b set) int { return cmp.Compare(alternatives(b), alternatives(a)) })
	for _, values := range all {
		if c.covered[values] {
			continue
		}
		if cell := c.complete(values | c.guarantee); cell != 0 {
			c.cells = append(c.cells, cell)
			c.mark(cell)
		}
	}
}

func (c *covering) mark(cell set) {
	subsets(cell&^c.guarantee, c.strength, 0, func(values set) { c.covered[values] = true })
}

// complete returns a cell with the given values that covers many new combinations, or 0 if the rules allow none.
func (c *covering) complete(values set) set {
	if exclusion(values, c.further...) != "" {
		return 0
	}
	var next []set // the allowed values of the dimension that has the fewest
	for _, d := range dimensions {
		if values.has(d.all) {
			continue
		}
		allowed := slices.DeleteFunc(slices.Collect(d.all.values()), func(v set) bool { return exclusion(values|v, c.further...) != "" })
		if len(allowed) == 0 {
			return 0
		}
		if next == nil || len(allowed) < len(next) {
			next = allowed
		}
	}
	if next == nil {
		return values
	}
	gain := map[set]int{}
	for _, value := range next {
		subsets(values&^c.guarantee, c.strength-1, value, func(s set) {
			if !c.covered[s] {
				gain[value]++
			}
		})
	}
	c.rand.Shuffle(len(next), func(i, k int) { next[i], next[k] = next[k], next[i] })
	slices.SortStableFunc(next, func(a, b set) int { return cmp.Compare(gain[b], gain[a]) })
	for _, value := range next {
		if cell := c.complete(values | value); cell != 0 {
			return cell
		}
	}
	return 0
}

// combinations returns all sets of n values from different dimensions, other than the guarantee.
func combinations(n int) (all []set) {
	subsets((1<<len(valueNames)-1)&^guarantee.all, n, 0, func(values set) {
		if !slices.ContainsFunc(dimensions, func(d *dimension) bool { return (values & d.all).size() > 1 }) {
			all = append(all, values)
		}
	})
	return all
}

// alternatives returns the number of combinations in the dimensions of the values.
func alternatives(values set) int {
	n := 1
	for _, d := range dimensions {
		if values.has(d.all) {
			n *= d.all.size()
		}
	}
	return n
}

// product returns all cells that the pattern matches and the rules allow.
func product(pattern set) []set {
	cells := []set{0}
	for _, d := range dimensions {
		var longer []set
		for _, cell := range cells {
			for value := range (pattern & d.all).values() {
				if exclusion(cell|value) == "" {
					longer = append(longer, cell|value)
				}
			}
		}
		cells = longer
	}
	return cells
}

// TestCoverHasAllPairs compares the generated cells with the whole product.
func TestCoverHasAllPairs(t *testing.T) {
	longtests.Extra(t)
	partners := func(cells []set) map[set]set { // by guarantee and value
		all := map[set]set{}
		for _, cell := range cells {
			for value := range cell.values() {
				all[cell&guarantee.all|value] |= cell
			}
		}
		return all
	}
	everything, _ := parsePattern("")
	got := partners(cover(2))
	for values, want := range partners(product(everything)) {
		if got[values] != want {
			t.Errorf("the cells combine %v with %b, want %b", values, got[values], want)
		}
	}
}

func TestThinKeepsAllPairs(t *testing.T) {
	all := cover(2)
	few := thin(all)
	for _, cell := range all {
		subsets(cell, 2, 0, func(pair set) {
			if !slices.ContainsFunc(few, func(c set) bool { return c&pair == pair }) {
				t.Fatalf("no cell has %v", pair)
			}
		})
	}
	t.Logf("%d of %d cells", len(few), len(all))
}
