package saved_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/postgres"
	"github.com/vatwork/vatwork/vat/kernel"
)

// TestFewerKinds adds a node that serves only one of the two kinds. It stands by, and takes over when the other node
// stops. A node with a third kind in place of one of them is refused.
func TestFewerKinds(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	runSim(t, 1, func(t *testing.T, s *sim) {
		defer s.end()
		s.join()
		serve := func(name string, names ...string) (*simNode, error) {
			n := &simNode{name: name}
			n.vat, n.sockets = s.newVat(name, nil)
			n.pool, n.link = s.server.Connect(1)
			var kinds []saved.AnyKind
			for _, kind := range names {
				kinds = append(kinds, saved.KindOf(kind, chat.RoomMethods, func(context.Context, chat.Recipe) (chat.RoomServer, error) { return nil, nil }))
			}
			o := saved.ServeOptions{Shared: postgres.New(n.pool, postgres.Options{Logger: quiet}), Logger: quiet}
			var err error
			if n.service, err = saved.StartAt(t.Context(), n.vat, func() []string { return nil }, nil, o, kinds...); err != nil {
				kernel.Of(n.vat).Abort()
				n.pool.Close()
			}
			return n, err
		}
		if _, err := serve("other", "room", "lost"); err == nil || !strings.Contains(err.Error(), `serves ["room" "tally"]`) {
			t.Errorf("Serve() with other kinds = %v", err)
		}
		part, err := serve("part", "room")
		if err != nil {
			t.Fatal(err)
		}
		defer part.stop()
		for _, want := range []int{0, saved.Slots} {
			if time.Sleep(20 * time.Second); s.server.Holders()["plain:part"] != want {
				t.Errorf("the nodes have the slots %v, want %d at the one with fewer kinds", s.server.Holders(), want)
			}
			if want == 0 {
				s.remove().stop()
			}
		}
	})
}

// TestLookupWhileMoving looks objects up while nodes join and stop.
func TestLookupWhileMoving(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	runSim(t, 1, func(t *testing.T, s *sim) {
		defer s.end()
		s.join()
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := 0; i < 400 && !t.Failed(); i++ {
				if _, err := s.guide.Lookup(t.Context(), "room", fmt.Sprint(i)); err != nil {
					t.Errorf("Lookup() = %v", err)
				}
				time.Sleep(2 * time.Millisecond)
			}
		}()
		s.join()
		s.join()
		<-done
	})
}
