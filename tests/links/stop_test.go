package links

import (
	"io"
	"testing"
	"time"
)

// TestStopWaitsForForwardedCall stops the host of a running call, after the node that has forwarded it is gone.
func TestStopWaitsForForwardedCall(t *testing.T) {
	for _, r := range []role{member, listener} {
		t.Run(string(r), func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				alice, carol := w.start("alice", member), w.start("carol", r)
				uses[0].check(alice, carol, time.Second)
				returned := make(chan error, 1)
				go func() { returned <- alice.desk.Run(w.ctx, "carol", w.next(), 5000, nil) }()
				time.Sleep(time.Second)
				must(0, w.Node("bob").Close())
				var err error
				if took := timed(func() { err = carol.Finder.(io.Closer).Close() }); err != nil || took < 3*time.Second {
					t.Errorf("the stop has taken %v of the call's remaining 4s: %v", took, err)
				}
				if err := <-returned; err != nil {
					t.Error(err)
				}
			})
		})
	}
}
