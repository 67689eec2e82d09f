package saved_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// TestCancelRunningReminder cancels a reminder during its first run. Another method's cancellation ends the retries, and the run's
// own doesn't. In the end, nothing is left of the object, which has no state.
func TestCancelRunningReminder(t *testing.T) {
	const cancel = -1
	errBank := errors.New("the bank doesn't answer")
	for name, tt := range map[string]struct {
		early, other, own []time.Duration // written in this order, relative to the first time; early is the run's, too
		result            error           // of the first run
		want              []time.Duration // Due of the later runs
	}{
		"fails":                      {other: []time.Duration{cancel}, result: errBank},
		"succeeds":                   {other: []time.Duration{cancel}},
		"moved first":                {other: []time.Duration{time.Minute, cancel}, result: errBank},
		"by itself":                  {own: []time.Duration{cancel}, result: errBank, want: []time.Duration{0}},
		"by both":                    {other: []time.Duration{cancel}, own: []time.Duration{cancel}, result: errBank},
		"by itself, and repeated":    {early: []time.Duration{cancel}, other: []time.Duration{cancel}, result: errBank, want: []time.Duration{0}},
		"after its next time":        {early: []time.Duration{cancel, time.Minute}, other: []time.Duration{cancel}, result: errBank},
		"set again for later":        {other: []time.Duration{cancel, time.Minute}, result: errBank, want: []time.Duration{time.Minute}},
		"set again by itself":        {other: []time.Duration{cancel}, own: []time.Duration{time.Minute}, want: []time.Duration{time.Minute}},
		"same time, and it fails":    {other: []time.Duration{cancel, 0}, result: errBank, want: []time.Duration{0}},
		"same time, and it succeeds": {other: []time.Duration{cancel, 0}, want: []time.Duration{0}},
	} {
		t.Run(name, func(t *testing.T) {
			atShelf(t, "file", func(s *shelf) {
				first, written := time.Now().Add(time.Second), make(chan struct{})
				change := func(d time.Duration) Change {
					if d == cancel {
						return Reminder("run", time.Time{})
					}
					return Reminder("run", first.Add(d))
				}
				write := func(ctx context.Context, times []time.Duration) {
					for _, d := range times {
						if err := Write(ctx, change(d)); err != nil {
							s.Error(err)
						}
					}
				}
				var dues []time.Duration
				s.job = func(ctx context.Context) error {
					dues = append(dues, Due(ctx).Sub(first))
					if len(dues) > 1 {
						return nil
					}
					write(ctx, tt.early)
					vat.Go(ctx)
					<-written
					time.Sleep(time.Second) // Advance has to wait for a canceled run, too.
					write(ctx, tt.own)
					return tt.result
				}
				s.write("a", change(0))
				time.Sleep(2 * time.Second)
				for _, d := range tt.other {
					s.write("a", change(d))
				}
				close(written)
				s.sim.Advance(time.Hour)
				synctest.Wait()
				if !slices.Equal(dues[1:], tt.want) {
					s.Errorf("the later runs were due after %v, want %v", dues[1:], tt.want)
				}
				node := s.sim.Node("host")
				host := vatwork.Find[storeapi.Host](node, storeapi.HostName(string(node.Vat().ID())))
				if found, err := host.Inspect(s.Context(), "diary", "a", nil); found.Exists || err != nil {
					s.Errorf("the object's entry exists: %t, %v", found.Exists, err)
				}
			})
		})
	}
}
