package workloads

import (
	"slices"
	"strings"
	"sync"
	"testing"
)

// The tests of package suite run every workload on every runtime. These show that a wrong run would fail.

type faulty struct {
	system
	run func()
}

func (f faulty) skynet(int64) { f.run() }

func TestWrongRunsFail(t *testing.T) {
	for want, run := range map[string]func(){
		"the result is 44, want 45": func() { finish(44) },
		"a value is out of order":   func() { (&tally{want: 5}).add(2) },
	} {
		if err := skynetOf(10).prepare(faulty{run: run}, "").Run(); err == nil || err.Error() != want {
			t.Errorf("error %v, want %q", err, want)
		}
		pending = sync.WaitGroup{}
	}
}

func TestStandardSizes(t *testing.T) {
	var units []int
	for _, w := range All(100_000) {
		units = append(units, w.Units)
	}
	want := []int{120_000, 100_000, 50_000, 40_000, 111_111, 35_421, 600_000, 200_000, 200_000,
		200_000, 200_000, 200_000, 200_000, 200_000, 200_000, 200_000, 200_000, 200_000, 100_000, 100_000, 100_000, 1e6, 100_000, 1e6}
	if !slices.Equal(units, want) {
		t.Errorf("units of work %v, want %v", units, want)
	}
	if name := skynetOf(1_000_000).Name; !strings.Contains(name, "1,000,000 leaves") {
		t.Errorf("name %q", name)
	}
}
