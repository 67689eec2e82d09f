package shutdown

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/vat/internal/shutdown/policy"
)

// servesNow asks the policy about a goroutine's call, and expresses the answers as a value of the table's column.
func (v *fakeVat) servesNow() (s serves) {
	isServed := func(to policy.Receiver, hasWork bool) bool {
		state := v.state()
		state.HasAccepted, state.HasWork = false, hasWork
		return policy.Admit(state, policy.Facts{Kind: policy.Call, Sender: policy.Goroutine, Receiver: to}) != policy.Refuse
	}
	switch {
	case v.Phase() < stop.Finishing && isServed(policy.Closed, false):
		return everything
	case isServed(policy.Available, false):
		s = duringStart
	case isServed(policy.Available, true):
		s = duringWork
	}
	if !isServed(policy.Durable, true) {
		s |= noActivation
	}
	return s
}

// Each stage serves what its row says, both while it starts and afterward.
func TestStagesServeWhatTheySay(t *testing.T) {
	for _, hasShards := range []bool{false, true} {
		simulate(t, func(v *fakeVat) {
			if hasShards {
				v.Join(fakeShard{v, 0})
			}
			r := v.newRun(v.t.Context(), stop.Plan{})
			for i, x := range r.stages() {
				want, start := x.serves, x.start
				if !hasShards {
					want &^= noActivation
				}
				check := func(when string) {
					if got := v.servesNow(); got != want || got == 0 {
						v.t.Errorf("with shards: %v, stage %d serves %04b %s, want %04b", hasShards, i+1, got, when, want)
					}
				}
				x.onlyIf = nil // Every row is checked.
				if start != nil {
					x.start = func(ctx context.Context) <-chan struct{} {
						check("during its start")
						return start(ctx)
					}
				}
				r.runStage(x)
				if want&duringStart != 0 {
					want ^= duringStart | duringWork
				}
				check("after its start")
			}
			v.wantError(r.end())
		})
	}
}

// A second stop passes through the early stages without undoing what the first one's stage serves.
func TestSecondStopKeepsWhatIsServed(t *testing.T) {
	simulate(t, func(v *fakeVat) {
		v.Join(fakeShard{v, 5 * time.Second})
		var second sync.WaitGroup
		second.Go(func() {
			time.Sleep(time.Second) // The first is releasing the shards.
			v.stopWithin(10*time.Second, stop.Plan{Retire: func(context.Context) {
				if got, want := v.servesNow(), duringStart|noActivation; got != want {
					v.t.Errorf("the vat serves %04b, want %04b", got, want)
				}
				time.Sleep(5 * time.Second)
			}})
		})
		v.stopWithin(10*time.Second, stop.Plan{})
		second.Wait()
	})
}
