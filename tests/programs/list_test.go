package programs

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// An entry is a line of seeds.txt, which explains the format.
type entry struct {
	kind     string // "found", "intended" or "fault"
	seed     uint64
	release  string
	measures []string            // patterns
	values   map[string][]string // by dimension
	reason   string
}

func readList(t *testing.T) (list []entry) {
	for line := range strings.Lines(string(read(t, "seeds.txt"))) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		e, err := parseEntry(line)
		if err != nil {
			t.Fatalf("seeds.txt: %v: %s", err, line)
		}
		list = append(list, e)
	}
	return list
}

func parseEntry(line string) (entry, error) {
	head, reason, _ := strings.Cut(line, ": ")
	words := strings.Fields(head)
	if len(words) < 4 || reason == "" || !slices.Contains([]string{"found", "intended", "fault"}, words[0]) {
		return entry{}, errors.New("want found|intended|fault SEED RELEASE MEASURES [DIMENSION=VALUES...]: REASON")
	}
	seed, err := strconv.ParseUint(words[1], 10, 64)
	if err != nil || seed == 0 {
		return entry{}, fmt.Errorf("%s is not a seed", words[1])
	}
	e := entry{words[0], seed, words[2], strings.Split(words[3], "|"), map[string][]string{}, reason}
	c := cellOf(seed)
	for _, word := range words[4:] {
		name, values, _ := strings.Cut(word, "=")
		e.values[name] = strings.Split(values, "|")
		if !slices.Contains(e.values[name], c[name]) {
			return entry{}, fmt.Errorf("seed %d doesn't have %s, but %v", seed, word, c)
		}
	}
	return e, nil
}

// isAbout accepts longer and shorter abbreviations of the commit.
func (e entry) isAbout(release string) bool {
	return strings.HasPrefix(release, e.release) || strings.HasPrefix(e.release, release)
}

// excuses reports whether the entry allows a seed's measure to be worse than on a release.
func (e entry) excuses(seed uint64, release, measure string) bool {
	if e.kind == "found" || !e.isAbout(release) || len(e.values) == 0 && seed != e.seed {
		return false
	}
	c := cellOf(seed)
	for name, values := range e.values {
		if !slices.Contains(values, c[name]) {
			return false
		}
	}
	return slices.ContainsFunc(e.measures, func(pattern string) bool {
		ok, _ := path.Match(pattern, measure)
		return ok
	})
}
