package stop_test

import (
	"context"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/billing/jobapi"
	"github.com/vatwork/vatwork/nodetest"
)

// TestUnawaitedCleanupMayCall has an actor's Shutdown release an object that belongs to no vat. The stop doesn't know of
// that object's Shutdown, which calls a peer while the node gives up its shards. The database hangs until then, so that the call
// comes in that stage under any schedule.
func TestUnawaitedCleanupMayCall(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, two, done := s.Start("one"), s.Start("two"), make(chan error, 1)
		s.serveJobs(one, true, job{})
		s.serveJobs(two, true, job{})
		s.serve(two, "log", 0, nil)
		log := s.plain(one, "log")
		part := jobapi.NewJob(savingJob{new(job), func() {
			defer s.Heal()
			time.Sleep(100 * time.Millisecond)
			done <- log(context.Background())
		}})
		s.onShutdown(one, func(context.Context) error {
			s.BreakDatabase(nodetest.DatabaseHangs, "one")
			part.Release()
			return nil
		})
		time.Sleep(5 * time.Second)
		s.closeWithin(time.Second, one)
		s.must(<-done)
	})
}
