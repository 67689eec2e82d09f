package links

import (
	"testing"
	"time"

	"github.com/vatwork/vatwork"
)

const skipped = "WARN a lookup skips a group member"

// TestSkippedMemberIsLogged cuts the link to one member of a group, which gossip still reaches through the others.
func TestSkippedMemberIsLogged(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		alice, carol, dave := w.start("alice", member), w.start("carol", member), w.start("dave", member)
		for _, host := range []*party{carol, dave} {
			must(0, vatwork.Publish(w.ctx, w.Node(host.name), "jobs", NewJob(job{journal: &w.journal}), vatwork.InGroup()))
		}
		time.Sleep(time.Second)
		list := func(want int) {
			t.Helper()
			members, err := vatwork.Members[Job](w.ctx, alice, "jobs")
			for _, m := range members {
				m.Object.Release()
			}
			if len(members) != want || (err == nil) != (want == 2) {
				t.Fatalf("got %d members and the error %v, want %d, and an error unless that is all", len(members), err, want)
			}
		}
		list(2)
		w.cut(alice, carol)
		for range 30 { // 15 seconds
			list(1)
		}
		if lines := alice.logged(skipped, carol); len(lines) == 0 || len(lines) > 4 {
			t.Errorf("want a few warnings about Carol: %q", lines)
		}
		if lines := alice.logged(skipped, dave); len(lines) > 0 {
			t.Errorf("want no warning about Dave: %q", lines)
		}
	})
}
