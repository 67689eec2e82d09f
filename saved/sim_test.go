package saved_test

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/clock"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/internal/keyed"
	"github.com/vatwork/vatwork/saved/postgres"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

var (
	firstSeed = flag.Uint64("first", 1, "first seed of TestSim")
	runs      = flag.Int("runs", 20, "runs of TestSim")
	stop      = flag.Bool("stop", false, "end TestSim after the first failure")
)

// TestSim has nodes join, leave, crash, hang and lose their database, while objects by key are called. All of it runs in one process and in fake
// time, with the code of package postgres and a server in memory. No acknowledged write or time to wake is lost, no call runs twice, no event
// is missing, repeated or out of order, and in the end all calls are answered and the slots are even.
func TestSim(t *testing.T) {
	for i := range *runs {
		if t.Failed() && *stop {
			return
		}
		synctest.Test(t, func(t *testing.T) {
			seed := *firstSeed + uint64(i)
			newSim(t, seed).run()
			if t.Failed() {
				t.Logf("-first %d -runs 1 repeats it, more or less: the order of goroutines varies", seed)
			}
		})
	}
}

// TestHang stops a node, whose connections stay. In fake time, callers of its objects have answers after a few seconds.
func TestHang(t *testing.T) {
	testHang(t, func(s *sim, n *simNode) { s.hang(n, time.Minute) })
}

// TestCutOff is like TestHang, for a node that only loses the database.
func TestCutOff(t *testing.T) {
	testHang(t, func(_ *sim, n *simNode) { n.link.hang(time.Minute) })
}

// TestStopWithoutDatabase is like TestCutOff, for a service that then closes. Its vat runs on, and with it the connection to the callers.
func TestStopWithoutDatabase(t *testing.T) {
	testHang(t, func(s *sim, n *simNode) {
		n.link.hang(time.Minute)
		s.ending.Go(func() {
			time.Sleep(100 * time.Millisecond) // Methods wait for the database by then.
			_ = n.service.Leave()
		})
	})
}

func testHang(t *testing.T, hang func(*sim, *simNode)) {
	synctest.Test(t, func(t *testing.T) {
		s := newSim(t, 1)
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
	server  *simServer
	memory  *transport.Memory
	client  *vat.Vat
	guide   saved.Guide
	over    chan struct{} // closed when callers have to stop
	ran     sync.Map      // the calls that rooms have begun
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
	link    *simLink
}

var quiet = slog.New(slog.NewTextHandler(io.Discard, nil))

func newSim(t *testing.T, seed uint64) *sim {
	s := &sim{
		T: t, rand: rand.New(rand.NewPCG(seed, 1)), server: newSimServer(), memory: transport.NewMemory(), over: make(chan struct{}), began: time.Now(), clock: clock.New(),
		hosts: map[transport.VatID]storeapi.HostServer{},
	}
	s.client = s.newVat("client", nil)
	s.guide = s.guideOf(s.client)
	return s
}

func (s *sim) newVat(name string, offer func(*vat.Vat) (ref.Object, error)) *vat.Vat {
	network, err := s.memory.Vat(name, transport.Config{Name: name})
	if err != nil {
		s.Fatal(err)
	}
	v, err := vat.New(vat.Config{Network: network, Directory: s.memory, Logger: quiet, OfferBy: offer})
	if err != nil {
		s.Fatal(err)
	}
	return v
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
	n.pool, n.link = s.server.connect(s.rand.Uint64())
	db := postgres.New(n.pool, postgres.Options{Logger: quiet})
	n.vat = s.newVat(n.name, func(v *vat.Vat) (_ ref.Object, err error) {
		s.mu.Lock()
		s.starting = string(v.ID())
		s.mu.Unlock()
		context.AfterFunc(v.Context(), s.clock.Give(v))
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
	n.vat.Close()
	n.pool.Close()
}

// kill ends a node at once. What is left of it reaches nothing.
func (s *sim) kill(n *simNode) {
	n.link.kill()
	n.vat.Close()
	s.ending.Go(n.stop)
}

// hang stops a node for a while. What it sends and gets meanwhile arrives later.
func (s *sim) hang(n *simNode, d time.Duration) {
	n.link.hang(d)
	there, back := s.memory.Link(s.client.ID(), n.vat.ID()), s.memory.Link(n.vat.ID(), s.client.ID())
	there.Hold()
	back.Hold()
	time.AfterFunc(d, func() {
		there.Free()
		back.Free()
	})
}

// outage returns a time from 10 ms to 5 s. Short ones are as likely as long ones.
func (s *sim) outage() time.Duration {
	return time.Duration(10 * math.Pow(500, s.rand.Float64()) * float64(time.Millisecond))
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
	for range 1 + s.rand.IntN(4) {
		time.Sleep(s.upTo(time.Second))
		s.disturb()
	}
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
		s.client.Close()
	}
	<-answered
	s.awaitWoken()
	finishFollowers()
	s.end()
	s.checkTallies()
}

// end stops all vats.
func (s *sim) end() {
	s.client.Close()
	for _, n := range s.nodes {
		s.ending.Go(n.stop)
	}
	s.ending.Wait()
	time.Sleep(2 * time.Minute) // until the last late statement has arrived
	if !s.server.hasNeighbor() {
		s.Error("the nodes have removed the row of another store")
	}
}

// disturb lets something happen to the nodes.
func (s *sim) disturb() {
	what := s.rand.IntN(16)
	if len(s.nodes) == 0 {
		what = 0
	}
	switch what {
	case 0, 1:
		s.join()
	case 2:
		s.ending.Go(s.remove().stop)
	case 3:
		s.kill(s.remove())
	case 4:
		s.any().link.disturb(s.upTo(4 * time.Second))
	case 5:
		s.hang(s.any(), s.upTo(4*time.Second))
	case 6:
		d := s.upTo(4 * time.Second)
		for _, n := range s.nodes {
			n.link.disturb(d)
		}
	case 7:
		n := s.remove()
		s.kill(n)
		time.Sleep(s.upTo(time.Second))
		s.start(n.name)
	case 8:
		for _, n := range s.nodes {
			n.link.breakAll(s.outage())
		}
	case 9, 10:
		for _, n := range s.nodes {
			n.link.shake(s.upTo(4 * time.Second))
		}
	case 11:
		s.sleep(s.upTo(2 * time.Hour))
	case 12:
		s.split(s.nodes[:s.rand.IntN(len(s.nodes))], s.rand.IntN(2) == 0, s.upTo(20*time.Second))
		time.Sleep(s.upTo(10 * time.Second))
	case 13, 14:
		d := s.upTo(4 * time.Second)
		for _, n := range s.nodes {
			n.link.fill(d)
		}
		time.Sleep(d / 2)
	case 15:
		for _, n := range s.nodes {
			n.link.mute(2 * time.Second)
		}
		time.Sleep(2 * time.Second)
	}
}

// awaitEven waits until each node has its share of the slots.
func (s *sim) awaitEven() {
	var last map[string]int
	for range 300 {
		last = s.server.holders()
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
