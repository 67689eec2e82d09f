package saved_test

import (
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/saved/chat"
)

var takeovers = flag.Int("takeovers", 8, "nodes that TestTakeover kills")

// TestTakeover kills one of four nodes at a random time. 9 of 10 of its objects answer within two seconds of fake time, and all within three.
func TestTakeover(t *testing.T) {
	var mu sync.Mutex
	var all []time.Duration // until objects of the killed nodes answer
	for seed := range uint64(*takeovers) {
		runSim(t, seed, func(t *testing.T, s *sim) {
			for range 4 {
				s.join()
				time.Sleep(s.upTo(time.Second))
			}
			s.awaitEven()
			rooms := make([]chat.Room, 40)
			for i := range rooms {
				rooms[i] = chat.Room{Ref: s.guide.At("room", fmt.Sprint("key", i))}
				if _, err := rooms[i].Say(t.Context(), "wake"); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(s.upTo(time.Second))
			s.kill(s.remove())
			killed := time.Now()
			var callers sync.WaitGroup
			for _, room := range rooms {
				callers.Go(func() {
					s.callUntilAnswered(room)
					mu.Lock()
					defer mu.Unlock()
					if took := time.Since(killed); took > time.Second/2 { // The others were at nodes that live.
						all = append(all, took)
					}
				})
			}
			callers.Wait()
			s.end()
		})
	}
	if len(all) == 0 {
		t.Fatal("the killed nodes had no objects")
	}
	slices.Sort(all)
	most, longest := all[(len(all)-1)*9/10], all[len(all)-1]
	t.Logf("%d objects of killed nodes answer: median %v, 90%% %v, longest %v", len(all), all[len(all)/2], most, longest)
	if most > 2*time.Second || longest > 3*time.Second {
		t.Error("want 9 of 10 within two seconds, and all within three")
	}
}
