package peers

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A Directory knows where vats are, as vat.Directory does.
type Directory interface {
	Addresses(id transport.VatID) []string
}

// A namer is a Directory that knows the names of the members of the cluster.
type namer interface {
	NameOf(id transport.VatID) string
}

// Config has the settings of Peers.
type Config struct {
	Network   transport.Network
	Directory Directory // nil: peers are reached by the addresses of contacts
	Core      *session.Core
	System    *actor.ActorSystem
	Parent    *actor.PID       // parent of the session actors, which uses actorsystem.Parent
	TwoParty  transport.Config // of connections to peers of level 1
	Logger    *slog.Logger

	MethodName func(rpc.Method) string // for texts
}

// Peers are the vats at the other ends of all sessions. They implement engine.Connections.
type Peers struct {
	cfg        Config
	limits     session.Limits
	self       rpc.VatID
	loop       *turns.Loop
	ctx        context.Context // done when the vat closes. After that, only goroutines start other goroutines
	cancel     context.CancelCauseFunc
	goroutines sync.WaitGroup
	refusals   chan struct{} // has an element for each connection that is being refused
	tapping    atomic.Pointer[tapping]
	open       sync.Map // *session.Session -> *conn
	crowded    sync.Map // *session.Session -> *transport.Actor with Limits.QueueBytes in its queue

	// These belong to the loop:
	live      map[rpc.VatID]*peer // whose session has not ended
	leaving   map[rpc.VatID]*conn // connections that are being closed
	unreached map[rpc.VatID]unreached
	twoParty  int               // connections that ServeTwoParty has accepted, until they are closed
	joining   map[net.Conn]bool // accepted two-party connections without a session
	ticked    time.Time         // zero while nothing in the core waits
	drained   func()            // called when no call is in flight; nil until Shutdown
}

// New returns Peers without sessions. The caller must call SetLoop and Start.
func New(cfg Config) *Peers {
	x := &Peers{
		cfg: cfg, limits: cfg.Core.Limits(), self: rpc.VatID(cfg.Network.LocalID()), refusals: make(chan struct{}, maxRefusals),
		live: map[rpc.VatID]*peer{}, leaving: map[rpc.VatID]*conn{}, unreached: map[rpc.VatID]unreached{},
		joining: map[net.Conn]bool{},
	}
	x.ctx, x.cancel = context.WithCancelCause(context.Background())
	return x
}

// SetLoop sets the loop of the vat. It must be called before all other methods.
func (x *Peers) SetLoop(loop *turns.Loop) { x.loop = loop }

// Start accepts connections. The caller must call CloseAll in the end.
func (x *Peers) Start() { x.goroutines.Go(x.serve) }

// at returns the peer with the given id if its session has not ended, or nil.
func (x *Peers) at(id rpc.VatID) *peer {
	if p := x.live[id]; p != nil && p.session.Err() == nil {
		return p
	}
	return nil
}

// Bootstrap returns the bootstrap capability of a vat, in a turn. The caller must release it. The vat is
// dialed even if it could not be reached a moment ago.
func (x *Peers) Bootstrap(id rpc.VatID, addresses []string) graph.Destination {
	delete(x.unreached, id)
	s := x.cfg.Core.Session(id)
	s.AddAddresses(addresses)
	return s.Bootstrap()
}

// EndSession ends the session with a peer, if there is one, and tells the peer why.
func (x *Peers) EndSession(id rpc.VatID, reason string) {
	x.loop.Run(func() {
		if p := x.at(id); p != nil {
			p.session.Abort(rpc.Disconnect("%s", reason))
		}
	})
}

// EndOf returns a channel that is closed when the session for calls on d ends, and a function that returns the reason
// after that. It returns nil if calls on d stay in this vat.
func (x *Peers) EndOf(d graph.Destination) (ended <-chan struct{}, why func() error) {
	x.loop.Run(func() {
		if s := session.HostOf(d); s != nil {
			if p, ok := s.Owner.(*peer); ok {
				ended, why = p.ended, s.Err
			}
		}
	})
	return ended, why
}

func (x *Peers) Connect(s *session.Session) turns.Task {
	if s.Owner != nil {
		return nil // the peer has made the connection
	}
	p := x.newPeer(s)
	if err := x.checkDial(s); err != nil {
		s.End(err)
		return nil
	}
	p.dial()
	x.afterTurn()
	return nil
}

func (x *Peers) Send(s *session.Session) turns.Task {
	x.afterTurn()
	return s.Owner.(*peer).send()
}

func (x *Peers) Close(s *session.Session) turns.Task {
	p := s.Owner.(*peer)
	p.end()
	return p.actor
}

// PeerOf implements engine.Connections.
func (x *Peers) PeerOf(s *session.Session) (id rpc.VatID, name string) {
	if s == nil {
		return x.self, ""
	}
	x.loop.Run(func() {
		if p, ok := s.Owner.(*peer); ok {
			name = p.hello.Name
		}
	})
	return s.Peer(), name
}

// NameOf returns the name of a vat for errors: the name that the vat gives itself or that the directory knows, and the
// short id. It is called in turns.
func (x *Peers) NameOf(id rpc.VatID) string {
	if id == x.self {
		return x.nameOf(id, x.cfg.Network.LocalName())
	}
	if p := x.live[id]; p != nil {
		return p.name()
	}
	return x.nameOf(id, "")
}

// nameOf is like NameOf. name is the name that the vat gives itself, or "".
func (x *Peers) nameOf(id rpc.VatID, name string) string {
	if names, ok := x.cfg.Directory.(namer); ok && name == "" {
		name = names.NameOf(transport.VatID(id))
	}
	short := id.Short()
	if name == "" || name == short {
		return short
	}
	return fmt.Sprintf("%s (%s)", name, short)
}

// CloseAll ends all sessions and connections, and stops accepting. It returns when no goroutine is
// left.
func (x *Peers) CloseAll() error {
	x.loop.Run(func() {
		x.cancel(x.closing()) // first, in case the turn fails
		for _, p := range x.live {
			p.session.Abort(x.closing())
		}
	})
	x.loop.Run(func() {}) // After this turn, Close was called for all sessions, and no new goroutine starts.
	err := x.cfg.Network.Close()
	x.goroutines.Wait()
	return err
}

// Drain refuses new connections, and new calls of peers. It waits until no call of a peer runs, and all
// peers have returned the calls of this vat. Meanwhile, it accepts calls that an open call of this vat may
// wait for. If ctx ends first, the error wraps its cause and names the peers of calls in flight.
func (x *Peers) Drain(ctx context.Context) error {
	drained, end := context.WithCancel(context.Background())
	defer end()
	x.loop.Run(func() {
		x.drained = end
		x.cfg.Core.RefuseCalls(errShutdown)
		x.afterTurn()
	})
	select {
	case <-drained.Done():
	case <-x.ctx.Done():
	case <-ctx.Done():
		select {
		case <-drained.Done(): // nothing was in flight
		default:
			return fmt.Errorf("calls in flight: %s: %w", x.inFlight(), context.Cause(ctx))
		}
	}
	return nil
}

// tickEvery is how often the core looks for things that have waited too long.
const tickEvery = time.Second

// afterTurn starts the ticks of the core if something in it waits, and ends Drain if no call is in
// flight.
func (x *Peers) afterTurn() {
	if x.drained != nil && !x.cfg.Core.HasCalls() {
		x.drained()
	}
	if x.ticked.IsZero() && x.cfg.Core.Waits() {
		x.ticked = time.Now()
		x.tickLater()
	}
}

func (x *Peers) tickLater() {
	time.AfterFunc(tickEvery, func() { x.loop.Do(turns.Func(x.tick)) })
}

func (x *Peers) tick() {
	elapsed := time.Since(x.ticked)
	defer func() { // even if the tick panics
		if x.ctx.Err() != nil || !x.cfg.Core.Waits() {
			x.ticked = time.Time{}
			return
		}
		x.ticked = x.ticked.Add(elapsed)
		x.tickLater()
	}()
	x.cfg.Core.Tick(elapsed)
}
