package saved_test

import (
	"cmp"
	"context"
	"database/sql"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	simulator "github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/internal/sim/simnet"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/internal/keyed"
	"github.com/vatwork/vatwork/saved/internal/sqldb"
	"github.com/vatwork/vatwork/saved/postgres"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

var (
	firstSeed = flag.Uint64("first", 1, "first seed of TestSim")
	runs      = flag.Int("runs", 0, "runs of TestSim; 0: 2, or 8 in long tests")
)

// TestSim has nodes join, leave, crash, hang and lose their database, while durable objects are called. No acknowledged
// write or time to wake is lost, no call runs twice, no event is missing, repeated or out of order, and in the end all
// calls are answered and the slots are even.
//
// Unlike the campaign in tests/campaign, it runs the code of package postgres, and compares each result with the disk at
// once. Its nodes are bare vats, because TestRulesMatter needs many short runs.
func TestSim(t *testing.T) {
	longtests.Slow(t)
	for seed := *firstSeed; seed < *firstSeed+uint64(cmp.Or(*runs, longtests.Pick(2, 8))); seed++ {
		if !t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runSim(t, seed, func(_ *testing.T, s *sim) { s.run() }) }) {
			t.Fatalf("-first %d -runs 1 repeats it, more or less: the order of goroutines varies", seed)
		}
	}
}

// TestHang stops a node, whose connections stay. In fake time, callers of its objects have answers after a few seconds.
func TestHang(t *testing.T) {
	testHang(t, func(s *sim, n *simNode) { s.hang(n, time.Minute) })
}

// TestCutOff is like TestHang, for a node that only loses the database.
func TestCutOff(t *testing.T) {
	testHang(t, func(_ *sim, n *simNode) { n.link.Hang(time.Minute) })
}

// TestStopWithoutDatabase is like TestCutOff, for a service that then closes. Its vat runs on, and with it the connection to the callers.
func TestStopWithoutDatabase(t *testing.T) {
	longtests.Slow(t)
	testHang(t, func(s *sim, n *simNode) {
		n.link.Hang(time.Minute)
		s.ending.Go(func() {
			time.Sleep(100 * time.Millisecond) // Methods wait for the database by then.
			_ = n.service.Leave()
		})
	})
}

func testHang(t *testing.T, hang func(*sim, *simNode)) {
	runSim(t, 1, func(t *testing.T, s *sim) {
		s.join()
		s.join()
		s.awaitEven()
		call := func(i int) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err := chat.Room{Ref: s.guide.At("room", fmt.Sprint("key", i))}.Say(ctx, "wake")
			return err
		}
		var callers sync.WaitGroup
		for i := range 20 {
			callers.Go(func() {
				if err := call(i); err != nil {
					t.Error(err)
				}
			})
		}
		callers.Wait()
		hang(s, s.nodes[0])
		began := time.Now()
		var failed atomic.Int32
		for i := range 20 {
			callers.Go(func() {
				for err := call(i); err != nil; err = call(i) {
					failed.Add(1)
					if !mayFail(err) {
						t.Error(err)
						return
					}
				}
			})
		}
		callers.Wait()
		if took := time.Since(began); took > 4*time.Second || failed.Load() == 0 {
			t.Errorf("all objects answer after %v, and %d calls have failed: want some, of objects that have moved", took, failed.Load())
		}
		s.end()
	})
}

// A sim is one run.
type sim struct {
	*testing.T
	rand    *rand.Rand // of run
	world   *simulator.World
	server  *sqldb.Server
	client  *vat.Vat
	guide   saved.Guide
	over    chan struct{} // closed when callers have to stop
	ran     sync.Map      // the calls that rooms have begun
	wanted  sync.Map      // by key: the latest time to wake that a caller has asked for
	learned sync.Map      // of simLine
	clock   *clock.Clock  // of all machines
	began   time.Time

	wrapHost func(storeapi.HostServer) storeapi.HostServer // for the next nodes; may be nil

	mu          sync.Mutex // guards the fields below, except for names
	nodes       []*simNode // that live
	far         []string   // vats on the other side of a split
	isScattered bool       // the vats in far do not reach each other either
	starting    string     // the vat that start is making
	maxActive   int        // of each node; 0 for the default
	names       int        // of nodes so far
	hosts       map[transport.VatID]storeapi.HostServer

	ending sync.WaitGroup // of nodes
}

// A simNode is a vat that serves objects by key.
type simNode struct {
	name    string
	vat     *vat.Vat
	service *keyed.Service
	pool    *sql.DB
	link    *sqldb.Connector
	sockets *simnet.Process
}

var quiet = slog.New(slog.NewTextHandler(io.Discard, nil))

// runSim calls f in virtual time, with a client and no nodes yet.
func runSim(t *testing.T, seed uint64, f func(*testing.T, *sim)) {
	t.Helper()
	simulator.Run(t, seed, func(t *testing.T, world *simulator.World) {
		s := &sim{
			T: t, rand: rand.New(rand.NewPCG(seed, 0)), world: world, server: sqldb.New(), over: make(chan struct{}), began: time.Now(),
			clock: clock.New(), hosts: map[transport.VatID]storeapi.HostServer{},
		}
		s.server.OnSet = func(key, old, value string) {
			if strings.HasSuffix(key, lastLine) && value < old {
				t.Errorf("a late write has put line %s in place of %s", value, old)
			}
		}
		s.client, _ = s.newVat("client", nil)
		s.guide = s.guideOf(s.client)
		f(t, s)
	})
}

func (s *sim) newVat(name string, offer func(*vat.Vat) (ref.Object, error)) (*vat.Vat, *simnet.Process) {
	network, sockets, err := s.world.ListenPlain(name)
	if err != nil {
		s.Fatal(err)
	}
	v, err := vat.New(vat.Config{Network: network, Directory: s.world, Logger: quiet, OfferBy: offer})
	if err != nil {
		s.Fatal(err)
	}
	return v, sockets
}

func (s *sim) guideOf(v *vat.Vat) saved.Guide {
	return saved.NewGuide(v, func(ctx context.Context, name string) (storeapi.Host, error) { return s.find(ctx, v, name) })
}

// find is the directory of v. The group of all nodes leads to any of them.
func (s *sim) find(ctx context.Context, v *vat.Vat, name string) (storeapi.Host, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	id, isNode := strings.CutPrefix(name, "objects@")
	if !isNode {
		if len(s.nodes) == 0 {
			return storeapi.Host{}, fmt.Errorf("no node has the name %s", name)
		}
		for range 10 { // The directory does not lead to nodes that the cluster takes for failed.
			id = string(s.nodes[rand.IntN(len(s.nodes))].vat.ID())
			if !slices.Contains(s.far, id) {
				break
			}
		}
	}
	if id == s.starting { // It has slots before it is published.
		return storeapi.Host{}, fmt.Errorf("no node has the name %s yet", name)
	}
	if id == string(v.ID()) { // It can't connect to itself.
		return vat.FromClient[storeapi.Host](v, vat.ToClient(v, storeapi.NewHost(s.hosts[v.ID()]))), nil
	}
	return vat.Bootstrap[storeapi.Host](ctx, v, transport.VatID(id)), nil
}

// join starts a new node.
func (s *sim) join() {
	s.names++
	s.start(fmt.Sprint("node", s.names))
}

func (s *sim) start(name string) {
	n := &simNode{name: name}
	n.pool, n.link = s.server.Connect(s.rand.Uint64())
	db := postgres.New(n.pool, postgres.Options{Logger: quiet})
	n.vat, n.sockets = s.newVat(n.name, func(v *vat.Vat) (_ ref.Object, err error) {
		s.mu.Lock()
		s.starting = string(v.ID())
		s.mu.Unlock()
		kernel.Of(v).Clock.Store(s.clock)
		guide := s.guideOf(v)
		rooms := saved.KindOf("room", chat.RoomMethods, func(_ context.Context, r chat.Recipe) (chat.RoomServer, error) {
			return &simRoom{r, s, guide}, nil
		})
		tallies := saved.KindOf("tally", chat.RoomMethods, func(_ context.Context, r chat.Recipe) (chat.RoomServer, error) {
			return &simTally{r, s}, nil
		})
		failed, isAlone := func() []string { return s.lostBy(v.ID()) }, func() bool { return s.isAlone(v.ID()) }
		n.service, err = saved.StartAt(context.Background(), v, failed, isAlone, saved.ServeOptions{Shared: db, Logger: quiet, MaxActive: s.maxActive}, rooms, tallies)
		if err != nil {
			return nil, err
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.hosts[v.ID()] = n.service; s.wrapHost != nil {
			s.hosts[v.ID()] = s.wrapHost(n.service)
		}
		return storeapi.NewHost(s.hosts[v.ID()]), nil
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	s.nodes, s.starting = append(s.nodes, n), ""
}

// remove returns a node, which then does not count as one that lives.
func (s *sim) remove() *simNode {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.rand.IntN(len(s.nodes))
	n := s.nodes[i]
	s.nodes = append(s.nodes[:i:i], s.nodes[i+1:]...)
	return n
}

func (s *sim) any() *simNode { return s.nodes[s.rand.IntN(len(s.nodes))] }

// stop lets a node leave. If it cannot reach the database, others have to wait for its slots.
func (n *simNode) stop() {
	_ = n.service.Leave()
	kernel.Of(n.vat).Abort()
	n.pool.Close()
}

// kill ends a node at once. What is left of it reaches nothing.
func (s *sim) kill(n *simNode) {
	n.link.Kill()
	n.sockets.Kill(false)
	s.ending.Go(func() { // Close waits for peers that never answer.
		kernel.Of(n.vat).Abort()
		n.stop()
	})
}

// hang stops a node for a while. What it sends and gets meanwhile arrives later.
func (s *sim) hang(n *simNode, d time.Duration) {
	n.link.Hang(d)
	time.AfterFunc(d, s.world.Network.Block("client", n.name))
	time.AfterFunc(d, s.world.Network.Block(n.name, "client"))
}

// sleep makes all machines sleep for a while: only their time of day goes on.
func (s *sim) sleep(d time.Duration) { s.clock.Set(s.clock.Now().Add(d)) }

// upTo returns a random time up to d.
func (s *sim) upTo(d time.Duration) time.Duration { return time.Duration(s.rand.Int64N(int64(d))) }

func (s *sim) run() {
	if s.rand.IntN(2) == 0 {
		s.maxActive = 16 // Objects are evicted all the time.
	}
	for range 1 + s.rand.IntN(3) {
		s.join()
	}
	var callers sync.WaitGroup
	for i := range 3 {
		c := &simCaller{sim: s, key: fmt.Sprint("key", i), rand: rand.New(rand.NewPCG(s.rand.Uint64(), 0))}
		callers.Go(c.talk)
	}
	random := rand.New(rand.NewPCG(s.rand.Uint64(), 0))
	callers.Go(func() { s.callTallies(random) })
	finishFollowers := s.startFollowers()
	s.injectFaults(2 * time.Second)
	if len(s.nodes) == 0 {
		s.join()
	}
	s.awaitEven()
	close(s.over)
	answered := make(chan struct{})
	go func() {
		callers.Wait()
		close(answered)
	}()
	select {
	case <-answered:
	case <-time.After(10 * time.Minute):
		s.Error("a call has no answer after ten minutes")
		kernel.Of(s.client).Abort()
	}
	<-answered
	s.awaitWoken()
	finishFollowers()
	s.end()
	s.checkTallies()
}

// end stops all vats.
func (s *sim) end() {
	kernel.Of(s.client).Abort()
	for _, n := range s.nodes {
		s.ending.Go(n.stop)
	}
	s.ending.Wait()
	time.Sleep(2 * time.Minute) // until the last late statement has arrived
	if !s.server.HasNeighbor() {
		s.Error("the nodes have removed the row of another store")
	}
}

// injectFaults lets random things happen to the nodes for about d. Some of the faults last longer.
func (s *sim) injectFaults(d time.Duration) {
	schedule := simulator.NewSchedule(s.world.Seed, 1)
	fault := func(name string, do func()) simulator.Fault {
		return schedule.Step(func() {
			if len(s.nodes) == 0 {
				s.join()
			}
			s.world.Notef("%s", name)
			do()
		})
	}
	allLinks := func(do func(*sqldb.Connector, time.Duration), d time.Duration) {
		for _, n := range s.nodes {
			do(n.link, d)
		}
	}
	upTo4s := func() time.Duration { return s.upTo(4 * time.Second) }
	join := fault("a node joins", s.join)
	shake := fault("database connections break", func() { allLinks((*sqldb.Connector).Shake, upTo4s()) })
	fill := fault("the disk is nearly full", func() { allLinks((*sqldb.Connector).Fill, upTo4s()) })
	schedule.Run(s.Context(), d, join, join, shake, shake, fill, fill,
		fault("a node leaves", func() { s.ending.Go(s.remove().stop) }),
		fault("a node crashes", func() { s.kill(s.remove()) }),
		fault("a node crashes and restarts", func() {
			n := s.remove()
			s.kill(n)
			time.Sleep(s.upTo(time.Second))
			s.start(n.name)
		}),
		fault("a node hangs", func() { s.hang(s.any(), upTo4s()) }),
		fault("statements of a node are late or lost", func() { s.any().link.Disturb(upTo4s()) }),
		fault("all statements are late or lost", func() { allLinks((*sqldb.Connector).Disturb, upTo4s()) }),
		fault("the database is down", func() { allLinks((*sqldb.Connector).BreakAll, schedule.Between(10*time.Millisecond, 5*time.Second)) }),
		fault("replies to writes are lost", func() {
			allLinks((*sqldb.Connector).Mute, 2*time.Second)
			time.Sleep(2 * time.Second)
		}),
		fault("the machines sleep", func() { s.sleep(s.upTo(2 * time.Hour)) }),
		fault("the network splits", func() {
			s.split(s.nodes[:s.rand.IntN(len(s.nodes))], s.rand.IntN(2) == 0, s.upTo(20*time.Second))
			time.Sleep(s.upTo(10 * time.Second))
		}),
	)
}

// awaitEven waits until each node has its share of the slots.
func (s *sim) awaitEven() {
	var last map[string]int
	for range 300 {
		last = s.server.Holders()
		isEven := len(last) == len(s.nodes)
		for _, n := range s.nodes {
			has := last[string(n.vat.ID())]
			isEven = isEven && (has == saved.Slots/len(s.nodes) || has == saved.Slots/len(s.nodes)+1)
		}
		if isEven {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	s.Errorf("after 30 seconds, %d nodes have these slots: %v", len(s.nodes), last)
}
