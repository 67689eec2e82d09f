package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/vatwork/vatwork/internal/base/vatid"
	"github.com/vatwork/vatwork/transport/internal/frames"
)

const memScheme = "mem!"

// Memory connects vats within one process, for tests. It uses no goroutines or timers: a written frame is readable at
// once, unless a Link holds it back. Frames go through the same encoding, decoding and limits as over TCP. The queue of
// unread frames is unbounded, so writes never block.
type Memory struct {
	mu     sync.Mutex
	vats   map[VatID]*memNetwork
	starts map[VatID]uint64 // how often each vat has been started, which is its default epoch
	links  map[direction]*Link
}

type direction struct{ from, to VatID }

// NewMemory returns an empty Memory.
func NewMemory() *Memory {
	return &Memory{
		vats:   make(map[VatID]*memNetwork),
		starts: make(map[VatID]uint64),
		links:  make(map[direction]*Link),
	}
}

// Vat creates the network for the vat "plain:<name>", whose address is "mem!<name>". Only one vat at a time can use a
// name. After Close the vat can be restarted, by default with the next epoch.
func (m *Memory) Vat(name string, cfg Config) (Network, error) {
	id, err := ParseVatID(vatid.PlainPrefix + name)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.vats[id] != nil {
		return nil, fmt.Errorf("transport: there is a vat %s already", id)
	}
	cfg, err = cfg.withDefaults(m.starts[id] + 1)
	if err != nil {
		return nil, err
	}
	m.starts[id]++
	n := &memNetwork{
		memory: m,
		local:  cfg.hello(id),
		cfg:    cfg,
		ready:  make(chan Conn, cfg.Limits.MaxHandshakes),
		done:   make(chan struct{}),
	}
	n.local.listens = listeningAt(n.Addrs())
	m.vats[id] = n
	return n, nil
}

// Link returns the one-way link between two vats. It returns the same Link each time, even before the vats exist.
func (m *Memory) Link(from, to VatID) *Link {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.links[direction{from, to}]
	if l == nil {
		l = &Link{memory: m, direction: direction{from, to}, Valve: NewValve()}
		m.links[direction{from, to}] = l
	}
	return l
}

// Addresses returns a vat's address, even if the vat is not running. Memory implements vat.Directory.
func (m *Memory) Addresses(id VatID) []string {
	if !id.IsPlain() {
		return nil
	}
	return []string{memAddr(id)}
}

func memAddr(id VatID) string { return memScheme + strings.TrimPrefix(string(id), vatid.PlainPrefix) }

// memNetwork is one vat's Network.
type memNetwork struct {
	memory *Memory
	local  Hello
	cfg    Config
	ready  chan Conn     // sent to with memory.mu held, while this vat is in memory.vats
	done   chan struct{} // closed with memory.mu held
}

func (n *memNetwork) LocalID() VatID     { return n.local.ID }
func (n *memNetwork) LocalName() string  { return n.local.Name }
func (n *memNetwork) Limits() Limits     { return n.cfg.Limits }
func (n *memNetwork) Sign([]byte) []byte { return nil }
func (n *memNetwork) Addrs() []string    { return []string{memAddr(n.local.ID)} }

// Dial only blocks in Config.Admit of both sides. It fails if the peer refuses this vat or does not
// run, and if too many connections wait for its Accept. A link that is held does not delay Dial.
func (n *memNetwork) Dial(ctx context.Context, peer VatID, addrs []string) (Conn, error) {
	if err := n.cfg.mayDial(ctx, n.local.ID, peer, addrs); err != nil {
		return nil, err
	}
	var tries []error
	for _, addr := range addrs {
		err := ctx.Err()
		if err == nil {
			var conn Conn
			if conn, err = n.dialOne(ctx, peer, addr); err == nil {
				return conn, nil
			}
		}
		tries = append(tries, fmt.Errorf("transport: dialing %s: %w", addr, err))
	}
	return nil, errors.Join(tries...)
}

func (n *memNetwork) dialOne(ctx context.Context, peer VatID, addr string) (Conn, error) {
	name, ok := strings.CutPrefix(addr, memScheme)
	if !ok {
		return nil, fmt.Errorf("an address of another network: want %sname", memScheme)
	}
	got := VatID(vatid.PlainPrefix + name)
	there, err := n.partner(got)
	if err != nil {
		return nil, err
	}
	if got != peer {
		return nil, &WrongVatError{Want: peer, Got: got}
	}
	if err := there.cfg.admitted(ctx, n.local.ID); err != nil {
		return nil, err
	}
	theirs, err := passHello(there.local, n.local)
	if err != nil {
		return nil, err
	}
	ours, err := passHello(n.local, there.local)
	if err != nil {
		return nil, err
	}
	in, out := newInbox(), newInbox()
	here, far := newMemConn(n, theirs, in, out), newMemConn(there, ours, out, in)
	accepted := there.cfg.Wrap(far)
	if err := there.offer(accepted); err != nil {
		accepted.Close()
		here.Close()
		return nil, err
	}
	return n.cfg.Wrap(here), nil
}

// partner returns the network of a vat, if both that vat and n are running.
func (n *memNetwork) partner(id VatID) (*memNetwork, error) {
	n.memory.mu.Lock()
	defer n.memory.mu.Unlock()
	if n.memory.vats[n.local.ID] != n {
		return nil, net.ErrClosed
	}
	there := n.memory.vats[id]
	if there == nil {
		return nil, errors.New("connection refused: no such vat is running")
	}
	return there, nil
}

// passHello encodes and decodes the hello of one vat as if it were sent to another one. The result
// is what the receiver knows of the sender.
func passHello(sender, receiver Hello) (Hello, error) {
	frame, err := sender.stamped().frame()
	if err != nil {
		return Hello{}, err
	}
	return readHello(frames.NewReader(bytes.NewReader(frame), helloLimits), receiver, "")
}

func (n *memNetwork) offer(c Conn) error {
	n.memory.mu.Lock()
	defer n.memory.mu.Unlock()
	if n.memory.vats[n.local.ID] != n {
		return errors.New("connection refused: the vat has just stopped")
	}
	select {
	case n.ready <- c:
		return nil
	default:
		return fmt.Errorf("connection refused: %d connections wait to be accepted", cap(n.ready))
	}
}

func (n *memNetwork) Accept() (Conn, error) {
	select {
	case conn := <-n.ready:
		return conn, nil
	case <-n.done:
		return nil, net.ErrClosed
	}
}

func (n *memNetwork) Close() error {
	n.memory.mu.Lock()
	if n.memory.vats[n.local.ID] == n {
		delete(n.memory.vats, n.local.ID)
		close(n.done)
	}
	n.memory.mu.Unlock()
	for {
		select {
		case conn := <-n.ready:
			conn.Close()
		default:
			return nil
		}
	}
}

// A Link is one direction between two vats of a Memory, for all their connections. Its Valve can hold
// frames back, but not hellos, so a connection can be made over a link that is held.
type Link struct {
	*Valve
	memory    *Memory
	direction direction
}

// errCut is the error for connections closed by Link.Cut.
var errCut = errors.New("transport: the link was cut")

// Cut closes all connections between the two vats with an error. Held and unread frames are lost. A held link stays held.
// New connections can be made.
func (l *Link) Cut() {
	for _, link := range []*Link{l, l.memory.Link(l.direction.to, l.direction.from)} {
		link.mu.Lock()
		for _, pipe := range slices.Clone(link.pipes) {
			pipe.breakOff(errCut)
			pipe.sink.(*inbox).fail(errCut)
		}
		link.mu.Unlock()
	}
}
