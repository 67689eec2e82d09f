package guests

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestFailoverReachesEveryNode loses each node: connected ones at once, as if they were stopping, and the others after a dial's timeout.
func TestFailoverReachesEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 5
		for connected := range 1 << n {
			isConnected := func(i int) bool { return connected&(1<<i) != 0 }
			var f Failover
			at, tried := 0, map[int]bool{0: true}
			for range 2 * n {
				at = f.Next(at, n, isConnected)
				tried[at] = true
				if !isConnected(at) {
					time.Sleep(10 * time.Second)
				}
			}
			if len(tried) != n {
				t.Errorf("with connections to %05b, the client tries only %v", connected, tried)
			}
		}
	})
}
