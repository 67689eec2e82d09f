package stop_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat/names"
)

// TestLookupsBackOffWhileAllNodesStop keeps a group's members stopping for five seconds. The client asks them in turn, and
// each still lists itself, which must not count as a new host each time.
func TestLookupsBackOffWhileAllNodesStop(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		nodes := []*vatwork.Node{s.Start("one"), s.Start("two"), s.Start("three")}
		for _, n := range nodes {
			idle := s.spawnFunc(n, func(context.Context) error { return nil })
			s.must(vatwork.Publish(s.Context(), n, "group", idle, vatwork.InGroup()))
		}
		var requests atomic.Int32
		client := s.Dial("client")
		directory := func() names.Directory {
			requests.Add(1)
			return client.Directory()
		}
		group := names.Find[greeting.Greeter](client.Vat(), directory, "group")
		defer group.Release()
		_, err := group.Greet(s.Context(), "world")
		s.must(err)

		var stops sync.WaitGroup
		for _, n := range nodes {
			time.AfterFunc(5*time.Second, n.Vat().Hold())
			stops.Go(func() { s.closeWithin(7*time.Second, n) })
		}
		stops.Wait()
		if n := requests.Load(); n < 2 || n > 100 {
			s.Errorf("the client asked a directory %d times, want 2 to 100", n)
		}
	})
}
