package saved_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

// ring waits, and then calls the room whose key comes first in next, with the rest as the name.
func (x *simRoom) ring(ctx context.Context, next string) (uint32, error) {
	vat.Go(ctx)
	time.Sleep(300 * time.Millisecond)
	key, name, _ := strings.Cut(next, "/")
	return chat.Room{Ref: x.guide.At("room", key)}.Say(ctx, name)
}

// TestLeaveDuringCircle stops one of two nodes while rooms call each other in a circle. The last call of a circle needs a room that runs the first one,
// and so cannot move yet. No call fails, and the node stops soon.
func TestLeaveDuringCircle(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	name := func(i int) string { return fmt.Sprintf("ring other%d/ring key%d/hello", i, i) }
	runSim(t, 1, func(t *testing.T, s *sim) {
		for range 2 {
			s.join()
		}
		s.awaitEven()
		var callers sync.WaitGroup
		for i := range 40 {
			begin := s.upTo(100 * time.Millisecond)
			callers.Go(func() {
				time.Sleep(begin)
				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
				defer cancel()
				if _, err := (chat.Room{Ref: s.guide.At("room", fmt.Sprint("key", i))}).Say(ctx, name(i)); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(200 * time.Millisecond)
		began := time.Now()
		n := s.nodes[0]
		n.stop()
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("the node stopped after %v", took)
		}
		s.mu.Lock()
		s.nodes = s.nodes[1:]
		s.mu.Unlock()
		callers.Wait()
		s.end()
	})
}
