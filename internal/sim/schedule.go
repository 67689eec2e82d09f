package sim

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
)

// A Schedule injects random faults. It plans all of them in advance, so their kinds and times depend only on the seed,
// and never on the state of the cluster, which differs between runs.
type Schedule struct {
	Rand  *rand.Rand
	steps []step
}

type step struct {
	at time.Duration
	do func()
}

// A Fault plans one occurrence of itself with [Schedule.At]. left is the time from at to the end of the schedule.
type Fault func(at, left time.Duration)

// NewSchedule returns an empty schedule. round distinguishes several schedules of one seed.
func NewSchedule(seed, round uint64) *Schedule {
	return &Schedule{Rand: rand.New(rand.NewPCG(seed, round))}
}

// At plans a step.
func (s *Schedule) At(at time.Duration, do func()) { s.steps = append(s.steps, step{at, do}) }

// Step returns a fault that calls do.
func (s *Schedule) Step(do func()) Fault { return func(at, _ time.Duration) { s.At(at, do) } }

// Between returns a time in whole milliseconds, for which each order of magnitude is equally likely.
func (s *Schedule) Between(least, most time.Duration) time.Duration {
	least, most = max(least, time.Millisecond), max(most, time.Millisecond)
	return time.Duration(float64(least) * math.Pow(float64(most)/float64(least), s.Rand.Float64())).Round(time.Millisecond)
}

// Run injects a mix of the given faults for d, beginning at the next full second. It skips nil faults. A step that blocks
// delays the later ones. Run returns false if ctx ends first.
func (s *Schedule) Run(ctx context.Context, d time.Duration, faults ...Fault) bool {
	s.plan(d, faults)
	began := time.Now().Add(time.Second).Truncate(time.Second)
	for _, step := range s.steps {
		if !clock.Sleep(ctx, time.Until(began.Add(step.at))) {
			return false
		}
		step.do()
	}
	return clock.Sleep(ctx, time.Until(began.Add(d)))
}

func (s *Schedule) plan(d time.Duration, faults []Fault) {
	var mix []Fault
	for tries := 0; len(mix) == 0 && tries < 100; tries++ {
		for _, fault := range faults {
			// Uneven weights let some seeds pile up one kind of fault, which an even mix rarely does.
			for n := []int{0, 1, 1, 3}[s.Rand.IntN(4)]; fault != nil && n > 0; n-- {
				mix = append(mix, fault)
			}
		}
	}
	pace := min(s.Between(2*time.Second, 10*time.Second), d/2)
	for at := s.Between(pace/50, pace); at < d && len(mix) > 0; at += s.Between(pace/50, 2*pace) {
		mix[s.Rand.IntN(len(mix))](at, d-at)
	}
	slices.SortStableFunc(s.steps, func(a, b step) int { return cmp.Compare(a.at, b.at) })
}
