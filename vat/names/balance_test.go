package names

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/examples/hello/greeting"
)

// TestFindBalanced calls a group through one reference. All active members get the same number of calls, even after one has left and
// another was lost.
func TestFindBalanced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a", "b", "c", "d", "client")
		defer tc.close()
		books := map[string]*guestbook{}
		for _, at := range []string{"a", "b", "c", "d"} {
			books[at] = newGuestbook()
			opt := InGroup()
			if at == "d" {
				opt = AsStandby()
			}
			tc.join(at, books[at], opt)
		}
		n := tc.nodes["client"]
		g := FindBalanced[greeting.Greeter](n.vat, n.registry.Local, "book")
		defer g.Release()
		rounds := 0
		share := func(members ...string) {
			t.Helper()
			for now := range Connections(t.Context(), g) {
				if slices.Equal(now.Nodes, members) {
					break
				}
			}
			time.Sleep(time.Minute) // Each reference has found its member.
			before := map[string]int{}
			for at, book := range books {
				before[at] = book.calls()
			}
			for i := range 12 {
				if err := call(t.Context(), g, fmt.Sprint(rounds, " ", i)); err != nil {
					t.Errorf("call %d of round %d = %v", i, rounds, err)
				}
			}
			for at, book := range books {
				want := 0
				if slices.Contains(members, at) {
					want = 12 / len(members)
				}
				if got := book.calls() - before[at]; got != want {
					t.Errorf("%s has got %d of 12 calls in round %d, want %d", at, got, rounds, want)
				}
			}
			rounds++
		}
		share("a", "b", "c")
		tc.leave("b")
		share("a", "c")
		tc.nodes["c"].close()
		for _, at := range []string{"a", "d", "client"} {
			tc.nodes[at].registry.Departed(id("c"), "has failed")
		}
		share("a")
	})
}
