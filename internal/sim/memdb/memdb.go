package memdb

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/saved/database"
)

// The defaults of package postgres.
const (
	slotTakeover  = 1400 * time.Millisecond
	storeTakeover = 10 * time.Second
	timeout       = 10 * time.Second // of a statement
)

// A statement takes between minLatency and twice that in each direction.
const minLatency = 300 * time.Microsecond

// A Fault is a way in which the database fails for a node.
type Fault int

const (
	Down         Fault = iota + 1 // Statements fail without effect.
	Hangs                         // Statements run after Heal, even if their sender has given up.
	LosesReplies                  // Writes of entries commit, and then fail.
)

var (
	errDown     = errors.New("simulated database: connection refused")
	errNoAnswer = errors.New("simulated database: no answer")
	errNoReply  = errors.New("simulated database: the connection broke before the reply")
	errLost     = exc.New(exc.Disconnected, "", "the object may be at another node now")
)

// A Server holds the data. It is safe for concurrent use.
type Server struct {
	isUsed atomic.Bool

	mu      sync.Mutex // guards the fields below, and all tables and sessions
	rand    *rand.Rand
	faults  map[string]Fault // by host; "" stands for all
	changed chan struct{}    // closed and replaced when faults change
	slots   [database.Slots]table
	members []*session
	store   table // of saved references
	indexes table // the index entries of all slots
}

// A table has the entries of a slot, or of the store.
type table struct {
	entries map[string][]byte
	holder  *session // nil if it is free
	epoch   uint64   // grows with each holder
	fence   uint64   // see held.abandoned
}

// A session is a node's claim on the store, or its membership in the group that shares the slots.
type session struct {
	node     string
	renewed  time.Time
	presence database.Presence
	request  uint64 // the latest one; earlier ones that arrive late are ignored
}

// New returns an empty database.
func New(seed uint64) *Server {
	return &Server{rand: rand.New(rand.NewPCG(seed, 0xdb)), faults: map[string]Fault{}, changed: make(chan struct{})}
}

// IsUsed reports whether Connect was called.
func (s *Server) IsUsed() bool { return s.isUsed.Load() }

// Break makes the database fail for the given hosts, or for all if there are none.
func (s *Server) Break(f Fault, hosts ...string) {
	s.change(func() {
		if len(hosts) == 0 {
			s.faults = map[string]Fault{"": f}
		}
		for _, host := range hosts {
			s.faults[host] = f
		}
	})
}

// Heal undoes Break.
func (s *Server) Heal() { s.change(func() { clear(s.faults) }) }

func (s *Server) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	close(s.changed)
	s.changed = make(chan struct{})
}

// A Client connects one process to the server. It implements database.SlotDatabase and database.SharedDatabase.
type Client struct {
	server     *Server
	host       string
	hasCrashed func() bool
}

// Connect returns a client for a process on the given host. Once hasCrashed returns true, nothing more arrives.
func (s *Server) Connect(host string, hasCrashed func() bool) *Client {
	s.isUsed.Store(true)
	return &Client{s, host, hasCrashed}
}

// link returns the state of the client's connection, and how long the next message takes.
func (c *Client) link() (f Fault, changed <-chan struct{}, latency time.Duration) {
	s := c.server
	s.mu.Lock()
	defer s.mu.Unlock()
	if f = s.faults[c.host]; f == 0 {
		f = s.faults[""]
	}
	if c.hasCrashed() {
		f = Down
	}
	return f, s.changed, minLatency + time.Duration(s.rand.Int64N(int64(minLatency)))
}

// A statement runs atomically on the server, with its mutex held.
type statement[T any] struct {
	run     func() (T, error)
	isWrite bool            // of entries
	timeout time.Duration   // for the answer
	cancel  <-chan struct{} // ends the wait like ctx; may be nil
}

// send sends a statement, and waits for the answer.
func send[T any](ctx context.Context, c *Client, s statement[T]) (none T, _ error) {
	if ctx.Err() != nil {
		return none, context.Cause(ctx)
	}
	type answer struct {
		value T
		err   error
	}
	answers := make(chan answer, 1)
	go func() { // It goes on if the sender gives up.
		value, err := s.travel(c)
		answers <- answer{value, err}
	}()
	timer := time.NewTimer(s.timeout)
	defer timer.Stop()
	select {
	case a := <-answers:
		return a.value, a.err
	case <-timer.C:
		return none, errNoAnswer
	case <-s.cancel:
		return none, errLost
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
}

func (s statement[T]) travel(c *Client) (none T, _ error) {
	fault, changed, latency := c.link()
	for fault == Hangs {
		<-changed
		fault, changed, latency = c.link()
	}
	time.Sleep(latency)
	if fault, _, latency = c.link(); fault == Down {
		return none, errDown
	}
	c.server.mu.Lock()
	value, err := s.run()
	c.server.mu.Unlock()
	time.Sleep(latency)
	if fault, _, _ = c.link(); fault == Down || fault == LosesReplies && s.isWrite {
		return none, errNoReply
	}
	return value, err
}

// retry calls f until it succeeds, for up to limit: the server may be about to return.
func retry(ctx context.Context, limit time.Duration, f func() error) error {
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		if err := f(); err == nil || ctx.Err() != nil || time.Since(began) > limit {
			return err
		}
	}
}
