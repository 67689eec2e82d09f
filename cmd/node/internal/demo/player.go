package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/schemas"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/examples/threeparty"
	"github.com/vatwork/vatwork/examples/threeparty/partyapi"
	"github.com/vatwork/vatwork/internal/subprocess"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/trace"
)

// The three players, in the order of the table.
const (
	aliceName = "alice"
	bobName   = "bob"
	carolName = "carol"
)

var playerNames = []string{aliceName, bobName, carolName}

// An order is a request to a player. It has one field set.
type order struct {
	Start *settings // the first order: start a vat
	Do    string    // see player.do
	Open  *gate
}

type settings struct {
	Name, Folder string
	Join         []string      // gossip addresses
	Key          []byte        // the gossip key
	Actors       bool          // record the messages that entries receive
	Hold         time.Duration // delay of the link from Bob to Carol
}

// A state is the answer to an order.
type state struct {
	ID      transport.VatID
	Gossip  string
	Members int              // of the cluster, as the player sees it
	Events  []trace.Event    // messages since the last answer
	Entries []vat.EntryEvent // likewise, for the messages to its entries
	Calls   []string         // all calls of the player's objects, in order
	Result  string           // of creek
	Tables  vat.Tables
	Error   string
}

// A gate holds back the N-th message of a kind on a link, and all behind it, until the director opens it. The network may deliver messages
// in many orders, and the demo shows that of the protocol's table.
type gate struct {
	From, To string
	Kind     rpc.Message_Which
	N        int32
}

var (
	resolves         = gate{bobName, aliceName, rpc.Message_Which_resolve, 1}
	firstDisembargo  = gate{bobName, carolName, rpc.Message_Which_disembargo, 1}
	secondDisembargo = gate{bobName, carolName, rpc.Message_Which_disembargo, 2}
	finishes         = gate{aliceName, carolName, rpc.Message_Which_finish, 1}
	releases         = gate{aliceName, bobName, rpc.Message_Which_release, 1}

	gates = []gate{resolves, firstDisembargo, secondDisembargo, finishes, releases}
)

// newValve returns a valve that works as g.
func (g gate) newValve() *transport.Valve {
	var seen atomic.Int32
	valve := transport.NewValve()
	valve.HoldIf(func(frame *capnp.Message) bool {
		msg, err := rpc.ReadRootMessage(frame)
		return err == nil && msg.Which() == g.Kind && seen.Add(1) == g.N
	})
	return valve
}

// player is one process of the demo.
type player struct {
	settings
	vat     *vat.Vat
	member  *cluster.Node
	decoder *trace.Decoder
	valves  map[gate]*transport.Valve
	alice   threeparty.Alice
	bob     *threeparty.Bob
	using   sync.WaitGroup // Alice's call of use
	goOn    chan struct{}  // closed to let a call return, see called

	mu    sync.Mutex // guards state
	state state
}

// Play runs one of the demo's processes. If in ends, the player leaves.
func Play(in io.Reader, out io.Writer) error {
	registry := new(schemas.Registry)
	partyapi.RegisterSchema(registry)
	p := &player{goOn: make(chan struct{}), valves: map[gate]*transport.Valve{}}
	for _, g := range gates {
		p.valves[g] = g.newValve()
	}
	p.decoder = trace.NewDecoder(p.nameOf, registry)
	return errors.Join(subprocess.Serve(in, out, p.obey), p.leave())
}

func (p *player) leave() error {
	var err error
	if p.vat != nil {
		err = errors.Join(kernel.Of(p.vat).Abort(), p.member.Close())
	}
	_ = os.RemoveAll(p.Folder)            // The director may have removed it already.
	_ = os.Remove(filepath.Dir(p.Folder)) // It fails while another player still has a folder there.
	return err
}

func (p *player) obey(ctx context.Context, o order) any {
	var err error
	switch {
	case o.Start != nil:
		p.settings = *o.Start
		err = p.start(ctx)
	case o.Do != "":
		err = p.do(ctx, o.Do)
	case o.Open != nil:
		p.valves[*o.Open].Free()
	}
	var now state // It is read without the lock, which a turn of the vat may need in tap.
	if p.vat != nil {
		now = state{ID: p.vat.ID(), Gossip: p.member.GossipAddr(), Members: len(p.member.Members()), Tables: p.vat.Tables()}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.state.Error = err.Error()
	}
	answer := p.state
	answer.ID, answer.Gossip, answer.Members, answer.Tables = now.ID, now.Gossip, now.Members, now.Tables
	p.state.Events, p.state.Entries = nil, nil
	return answer
}

// start starts the vat of the player, as a member of the cluster.
func (p *player) start(ctx context.Context) error {
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	key, err := transport.LoadIdentity(filepath.Join(p.Folder, "key.pem"))
	if err != nil {
		return err
	}
	network, err := transport.ListenTLS("127.0.0.1:0", key, transport.Config{Name: p.Name, Wrap: p.wrap, Logger: log})
	if err != nil {
		return err
	}
	p.member, err = cluster.Start(ctx, cluster.Config{
		ID: key.ID(), Name: p.Name, Addresses: network.Addrs(), Join: p.Join, Keys: [][]byte{p.Key}, Sign: key.Sign, Logger: log,
	})
	if err != nil {
		return errors.Join(err, network.Close())
	}
	p.vat, err = vat.New(vat.Config{
		Network: network, Directory: p.member, Bootstrap: p.bootstrap(), Logger: log, Tap: p.tap, EarlyReturn: threeparty.EarlyReturns(),
	})
	if err != nil {
		return errors.Join(err, p.member.Close(), network.Close())
	}
	if p.Actors {
		p.vat.Observe(vat.Observer{Entry: p.recordEntry})
	}
	return nil
}

// do carries out a step of the script.
func (p *player) do(ctx context.Context, what string) error {
	switch what {
	case "fetch":
		carol, _ := p.member.Lookup(carolName)
		return p.bob.Start(ctx, p.vat, carol)
	case "ask":
		bob, _ := p.member.Lookup(bobName)
		return p.alice.Ask(ctx, p.vat, bob, "first")
	case "resolve":
		p.valves[firstDisembargo].Delay(p.Hold, nil)
		p.bob.Resolve()
	case "use":
		p.using.Go(func() {
			result, err := p.alice.Use(ctx, "water", "second")
			p.mu.Lock()
			defer p.mu.Unlock()
			if p.state.Result = result; err != nil {
				p.state.Error = err.Error()
			}
		})
	case "go on":
		close(p.goOn)
	case "release":
		if p.using.Wait(); p.Name == aliceName {
			p.alice.Release()
		} else {
			p.bob.Release()
		}
	default:
		return fmt.Errorf("unknown order %q", what)
	}
	return nil
}

// called records a call of an object of the player. Foo waits until the call that is pipelined on it has arrived, and the second bar
// until creek has returned. If the second bar has overtaken the first, both go on.
func (p *player) called(ctx context.Context, what string) {
	p.mu.Lock()
	p.state.Calls = append(p.state.Calls, what)
	isFirst := len(p.state.Calls) == 1
	p.mu.Unlock()
	if what == "foo" || what == "bar second" && !isFirst {
		select {
		case <-p.goOn:
		case <-ctx.Done():
		}
	}
}

// wrap adds the gates for a peer to a new connection.
func (p *player) wrap(conn transport.Conn) transport.Conn {
	conn = tamper(conn)
	for _, g := range slices.Backward(gates) {
		if g.From == p.Name && g.To == p.nameOf(conn.Peer().ID) {
			conn = p.valves[g].Wrap(conn)
		}
	}
	return conn
}

// tamper lets a test break the rules of order, to check that the demo notices.
var tamper = func(conn transport.Conn) transport.Conn { return conn }

func (p *player) nameOf(id transport.VatID) string { return cmp.Or(p.member.NameOf(id), id.Short()) }

// tap records a message. If it cannot be decoded completely, the event has the error.
func (p *player) tap(tapped vat.TapEvent) {
	event, err := p.decoder.Event(p.Name, tapped)
	if err != nil {
		event.Line.Error = err.Error()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.Events = append(p.state.Events, event)
}

func (p *player) recordEntry(e vat.EntryEvent) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.Entries = append(p.state.Entries, e)
}
