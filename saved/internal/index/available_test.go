package index_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/database"
)

// A watchedDatabase counts the reads of an index.
type watchedDatabase struct {
	saved.SlotDatabase
	reads *atomic.Int64
}

type watchedMember struct {
	database.Membership
	reads *atomic.Int64
}

type watchedStore struct {
	indexapi.Store
	reads *atomic.Int64
	turn  chan struct{} // A successful scan takes 10 ms, one at a time.
}

func (d watchedDatabase) Join(ctx context.Context, node string) (database.Membership, error) {
	m, err := d.SlotDatabase.Join(ctx, node)
	return watchedMember{m, d.reads}, err
}

func (m watchedMember) Indexes() indexapi.Store {
	return watchedStore{m.Membership.(indexapi.Provider).Indexes(), m.reads, make(chan struct{}, 1)}
}

func (s watchedStore) Marks(ctx context.Context, kind indexapi.Layout) (*indexapi.Marks, error) {
	s.reads.Add(1)
	return s.Store.Marks(ctx, kind)
}

func (s watchedStore) Scan(ctx context.Context, scan indexapi.Scan) (indexapi.Scanned, error) {
	s.reads.Add(1)
	found, err := s.Store.Scan(ctx, scan)
	if err != nil {
		return found, err
	}
	select {
	case s.turn <- struct{}{}:
		time.Sleep(10 * time.Millisecond)
		<-s.turn
		return found, nil
	case <-ctx.Done():
		return found, ctx.Err()
	}
}

func watchedSite(sim *nodetest.Simulation) (_ *site, reads *atomic.Int64) {
	reads = new(atomic.Int64)
	return &site{nodes: sim.Cluster, shared: func(node *vatwork.Node) saved.SlotDatabase { return watchedDatabase{sim.Database(node), reads} }}, reads
}

// TestWaitingQueries shows that queries which wait for a build share their reads and requests, also while some give up.
// The backlog then takes the database five seconds, and none of that work is wasted.
func TestWaitingQueries(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		s, reads := watchedSite(sim)
		g := newGate(t)
		s.run(t, 0, nil).say(t, "set gate", "ann")
		p := s.run(t, 1, g.byTag)
		<-g.reached.Done()
		before := reads.Load()
		var queries sync.WaitGroup
		for range 500 {
			queries.Go(func() { p.want(t, saved.Query{}, "ann") })
			queries.Go(func() { p.wantWait(t, "of 256 shards") })
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(5 * time.Second)
		if n := reads.Load() - before; n > 100 {
			t.Errorf("waiting queries have read the database %d times in ten seconds", n)
		}
		opened, before := time.Now(), reads.Load()
		g.open()
		if queries.Wait(); time.Since(opened) > 6500*time.Millisecond || reads.Load()-before > 505 {
			t.Errorf("the last query ended %v after the build, and %d reads", time.Since(opened), reads.Load()-before)
		}
	})
}

// TestQueriesInOutage shows that queries which pile up while the database is down don't all keep trying, and end soon after it.
func TestQueriesInOutage(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		s, reads := watchedSite(sim)
		p := s.run(t, 1, byTag)
		p.want(t, saved.Query{})
		sim.BreakDatabase(nodetest.DatabaseDown)
		var queries sync.WaitGroup
		for range 200 {
			queries.Go(func() { p.want(t, saved.Query{}) })
			time.Sleep(25 * time.Millisecond)
		}
		before := reads.Load()
		time.Sleep(5 * time.Second)
		if n := reads.Load() - before; n > 1000 {
			t.Errorf("200 queries have tried %d times in five seconds", n)
		}
		healed := time.Now()
		sim.Heal()
		if queries.Wait(); time.Since(healed) > 3500*time.Millisecond { // Their scans take two seconds.
			t.Errorf("the last query ended %v after the outage", time.Since(healed))
		}
	})
}

// TestEmptyIndex shows that a query takes one read, and notices a part of the wrong type as soon as the index has a row.
func TestEmptyIndex(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		s, reads := watchedSite(sim)
		p := s.run(t, 1, byTag)
		p.want(t, saved.Query{})
		before, mistyped := reads.Load(), saved.Query{Equal: saved.IndexKey{7}}
		if p.want(t, mistyped); reads.Load() != before+1 {
			t.Errorf("a query on an empty index takes %d reads", reads.Load()-before)
		}
		p.say(t, "set a", "ann")
		_, err := p.find(t.Context(), mistyped)
		wantError(t, err, "part 1 has the type integer")
	})
}

// TestDeployments starts nodes together, restarts them in turn, and crashes them before they can write. No query waits for a build,
// which would be slow here.
func TestDeployments(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		s := simulatedSite(sim)
		keys := s.fillBehindGate(t)
		s.stop(t)
		var crashes atomic.Bool
		for _, host := range hosts {
			sim.Deploy(host, func(ctx context.Context, node *vatwork.Node) error {
				p := newProgram(node, 1, func(u chat.Recipe) []saved.IndexKey {
					if u.Lines[0] == "gate" {
						time.Sleep(3 * time.Second)
					}
					return byTag(u)
				})
				_, err := saved.Serve(ctx, node, saved.ServeOptions{Shared: sim.Database(node)}, p.kind)
				if crashes.Swap(false) {
					sim.BreakDatabase(nodetest.DatabaseDown)
				}
				return err
			})
		}
		reader := newProgram(sim.Start("reader"), 1, byTag)
		query := func(when string) {
			began := time.Now()
			if reader.want(t, tagged("a"), keys...); time.Since(began) > time.Second {
				t.Errorf("%s, a query takes %v", when, time.Since(began))
			}
		}
		query("after a joint start")
		for _, host := range hosts {
			sim.Restart(host)
			query("in a rolling restart")
		}
		for _, host := range hosts {
			check(t, sim.Node(host).Close())
		}
		crashes.Store(true)
		sim.Restart(hosts[0])
		sim.Kill(sim.Node(hosts[0]))
		sim.Heal()
		sim.Restart(hosts[0])
		query("after a node took shards and wrote nothing")
	})
}
