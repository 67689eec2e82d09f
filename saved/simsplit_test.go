package saved_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
)

// TestSplit cuts one of three nodes off from the others and the client, while all reach the database. Then the others take over its objects, and so
// the client reaches all of them during the split.
func TestSplit(t *testing.T) { testSplit(t, 3, 1) }

// TestScattered is like TestSplit, for seven nodes of eight that do not reach each other either. Gossip has not told them yet whom they have lost, and the
// client has often asked only such nodes who has the slots.
func TestScattered(t *testing.T) {
	longtests.Extra(t)
	for range longtests.Pick(1, 5) {
		testSplit(t, 8, 7)
	}
}

func testSplit(t *testing.T, all, far int) {
	runSim(t, 1, func(t *testing.T, s *sim) {
		for range all {
			s.join()
		}
		s.awaitEven()
		callAll := func() {
			var callers sync.WaitGroup
			for i := range 20 {
				callers.Go(func() { s.callUntilAnswered(chat.Room{Ref: s.guide.At("room", fmt.Sprint("key", i))}) })
			}
			callers.Wait()
		}
		callAll()
		time.Sleep(s.upTo(time.Minute))
		s.split(s.nodes[:far], far > 1, time.Minute)
		began := time.Now()
		callAll()
		took := time.Since(began)
		t.Logf("all objects answer after %v of a split", took)
		if took > 15*time.Second {
			t.Errorf("want 15 seconds at most: the nodes have these slots: %v", s.server.Holders())
		}
		time.Sleep(time.Minute)
		s.awaitEven()
		s.end()
	})
}

// split keeps some nodes from reaching the others and the client for a while, and each other if isScattered is set. All of them reach the database.
func (s *sim) split(far []*simNode, isScattered bool, d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.far) > 0 {
		return
	}
	s.isScattered = isScattered
	var side []string
	for _, n := range far {
		s.far, side = append(s.far, string(n.vat.ID())), append(side, n.name)
		if isScattered {
			time.AfterFunc(d, s.world.Network.Partition(n.name))
		}
	}
	time.AfterFunc(d, s.world.Network.Partition(side...))
	time.AfterFunc(d, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.far = nil
	})
}

// isAlone reports whether a vat reaches no other one.
func (s *sim) isAlone(id transport.VatID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.far, string(id)) && (s.isScattered || len(s.far) == 1)
}

// lostBy returns the vats that are not on the same side of a split, as far as a vat knows.
func (s *sim) lostBy(id transport.VatID) (lost []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Contains(s.far, string(id)) {
		return slices.Clone(s.far)
	}
	if s.isScattered {
		return nil
	}
	for _, n := range s.nodes {
		if other := string(n.vat.ID()); !slices.Contains(s.far, other) {
			lost = append(lost, other)
		}
	}
	return lost
}
