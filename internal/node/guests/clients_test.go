package guests

import "testing"

// Clients can use all sessions except those that the cluster may need, and always seven eighths of them.
func TestReserveFollowsCluster(t *testing.T) {
	for _, c := range []struct{ sessions, members, want int }{{16384, 3, 16349}, {16384, 5000, 14336}, {80, 3, 70}, {4, 1, 3}, {1, 1, 1}} {
		d := NewDoor(c.sessions)
		d.members = c.members
		for d.checkReserve() == nil {
			d.inside++
		}
		if d.inside != c.want {
			t.Errorf("%d sessions and %d members leave %d places, want %d", c.sessions, c.members, d.inside, c.want)
		}
	}
}
