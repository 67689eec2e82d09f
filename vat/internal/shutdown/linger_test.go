package shutdown

import (
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/sendqueue"
	"github.com/vatwork/vatwork/internal/base/stop"
)

// TestLinger gives a connection 30 seconds. Its kernel reports what a real one does for each kind of peer.
func TestLinger(t *testing.T) {
	const s, never, backlog = time.Second, time.Hour, 1 << 20
	socket := func(unsent int, silence time.Duration) stop.Sample {
		return stop.Sample{Socket: sendqueue.State{IsKnown: true, Unsent: unsent, Silence: max(silence, 0)}}
	}
	for name, c := range map[string]struct {
		results  int // bytes
		sample   func(age time.Duration) stop.Sample
		closesAt time.Duration
		takes    time.Duration
		isCutOff bool
	}{
		"its window opens rarely":     {backlog, func(time.Duration) stop.Sample { return socket(backlog, 0) }, 20 * s, 20 * s, false},
		"too slow":                    {backlog, func(time.Duration) stop.Sample { return socket(backlog, 0) }, never, 30 * s, true},
		"vanishes":                    {backlog, func(age time.Duration) stop.Sample { return socket(backlog, age-2*s) }, never, 7 * s, false},
		"no socket, no progress":      {backlog, func(time.Duration) stop.Sample { return stop.Sample{Unwritten: backlog} }, never, 5 * s, false},
		"a proxy has all":             {backlog, func(time.Duration) stop.Sample { return socket(0, 0) }, never, 30 * s, true},
		"a proxy has had enough time": {160 << 10, func(time.Duration) stop.Sample { return socket(0, 0) }, never, 4 * s, false},
		"sends instead of closing": {160 << 10, func(age time.Duration) stop.Sample {
			sample := socket(0, 0)
			sample.Received = uint64(min(age/s, 1))
			return sample
		}, never, 30 * s, true},
		"a rare probe is under way": {backlog, func(age time.Duration) stop.Sample {
			if age < s/4 {
				return socket(backlog, 12*s+age)
			}
			return socket(backlog, 0)
		}, 20 * s, 20 * s, false},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(v *fakeVat) {
				done := make(chan struct{})
				link := stop.Link{Done: done}
				link.Results.Add(c.results, true)
				time.Sleep(6 * s)
				v.begin(time.Now().Add(never), true, stop.Plan{})
				began := time.Now()
				link.Sample = func() stop.Sample { return c.sample(time.Since(began)) }
				defer time.AfterFunc(c.closesAt, func() { close(done) }).Stop()
				defer time.AfterFunc(30*s, func() { _ = v.Abort() }).Stop()
				v.Linger(link)
				if took, isCutOff := time.Since(began).Round(s), v.lingering.cutOff.Load() > 0; took != c.takes || isCutOff != c.isCutOff {
					t.Errorf("Linger takes %v, and is cut off: %v; want %v and %v", took, isCutOff, c.takes, c.isCutOff)
				}
			})
		})
	}
}
