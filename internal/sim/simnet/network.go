package simnet

import (
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// A healthy link delays each packet by a fixed time between minLatency and twice that, plus some jitter. The jitter also
// gives each packet an instant of its own, so the receiver of one has finished its work when the next arrives.
const (
	minLatency = 200 * time.Microsecond
	jitter     = 100 * time.Microsecond
)

// A Network connects hosts. It is safe for concurrent use.
type Network struct {
	seed   uint64
	events atomic.Uint64

	mu     sync.Mutex // guards the fields below, and all hosts, processes and connections
	hosts  map[string]*host
	byIP   map[netip.Addr]*host
	links  map[[2]*host]*link
	unix   map[string]*listener // by path
	cuts   []*cut
	loss   float64
	spread time.Duration // longest extra delay
	era    uint64        // begins with 1, and grows with each Heal
}

// A cut reports whether it drops the packets from one host to another.
type cut func(from, to string) bool

// A host has a name and an address, which outlast its processes.
type host struct {
	name      string
	ip        netip.Addr
	isOff     bool
	isMute    bool // see DropGossip
	listeners map[uint16]*listener
	conns     []*conn // open ones, oldest first
	lastPort  uint16
}

// A link leads from one host to another. It has its own random numbers, so that traffic elsewhere doesn't change them.
type link struct {
	rand    *rand.Rand
	latency time.Duration
}

// New returns a network without hosts.
func New(seed uint64) *Network {
	return &Network{
		seed: seed, era: 1, hosts: map[string]*host{}, byIP: map[netip.Addr]*host{}, links: map[[2]*host]*link{}, unix: map[string]*listener{},
	}
}

// Boot starts a process on the named host, which it creates or powers on if necessary.
func (n *Network) Boot(name string) *Process {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hosts[name]
	if h == nil {
		// Addresses are on loopback, so that a real dial by mistake doesn't leave this machine.
		number := len(n.hosts) + 1
		h = &host{name: name, ip: netip.AddrFrom4([4]byte{127, 1, byte(number >> 8), byte(number)}), listeners: map[uint16]*listener{}}
		n.hosts[name], n.byIP[h.ip] = h, h
	}
	h.isOff = false
	return &Process{network: n, host: h}
}

// Has reports whether the network has a host with the given name.
func (n *Network) Has(name string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hosts[name] != nil
}

// Hosts returns the names of all hosts.
func (n *Network) Hosts() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Keys(n.hosts))
}

// HasDialed reports whether the named host has ever opened a connection.
func (n *Network) HasDialed(name string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hosts[name].lastPort != 0
}

// Events returns how many events the network has handled.
func (n *Network) Events() uint64 { return n.events.Load() }

// Partition drops all packets between the given hosts and the others, including those that start later, until Heal
// or undo.
func (n *Network) Partition(side ...string) (undo func()) {
	side = slices.Clone(side)
	return n.cut(func(from, to string) bool { return slices.Contains(side, from) != slices.Contains(side, to) })
}

// Block drops all packets from one host to another, until Heal or undo.
func (n *Network) Block(sender, receiver string) (undo func()) {
	return n.cut(func(from, to string) bool { return from == sender && to == receiver })
}

func (n *Network) cut(drops cut) (undo func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cuts = append(n.cuts, &drops)
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.cuts = slices.DeleteFunc(n.cuts, func(other *cut) bool { return other == &drops })
	}
}

// Degrade makes all links lose a fraction of their packets, and delay each one by up to delay.
func (n *Network) Degrade(loss float64, delay time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loss, n.spread = loss, delay
}

// DropGossip drops the gossip packets and streams from and to a host, and nothing else.
func (n *Network) DropGossip(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts[name].isMute = true
}

// Freeze holds back the bytes and the end of the current connections between two hosts, like a stalled proxy: they don't
// time out, and new connections work.
func (n *Network) Freeze(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range n.hosts[a].conns {
		if c.peer.process.host.name == b {
			c.frozenIn, c.peer.frozenIn = n.era, n.era
		}
	}
}

// Heal undoes Partition, Block, Degrade, DropGossip and Freeze.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cuts, n.loss, n.spread = nil, 0, 0
	n.era++
	for _, h := range n.hosts {
		h.isMute = false
	}
}

// Reset breaks the TCP connections of a host.
func (n *Network) Reset(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, c := range slices.Clone(n.hosts[name].conns) {
		if !c.isUnix() {
			c.fail(syscall.ECONNRESET)
			c.sendReset()
		}
	}
}

// after calls f after d, with mu held.
func (n *Network) after(d time.Duration, f func()) *time.Timer {
	return time.AfterFunc(d, func() {
		n.events.Add(1)
		n.mu.Lock()
		defer n.mu.Unlock()
		f()
	})
}

func (n *Network) link(from, to *host) *link {
	l := n.links[[2]*host{from, to}]
	if l == nil {
		name := fnv.New64a()
		name.Write([]byte(from.name + "/" + to.name))
		l = &link{rand: rand.New(rand.NewPCG(n.seed, name.Sum64()))}
		l.latency = minLatency + time.Duration(l.rand.Int64N(int64(minLatency)))
		n.links[[2]*host{from, to}] = l
	}
	return l
}

// delay returns how long the next packet takes.
func (n *Network) delay(from, to *host) time.Duration {
	l := n.link(from, to)
	if from == to {
		return 1 + time.Duration(l.rand.Int64N(int64(jitter)))
	}
	return l.latency + time.Duration(l.rand.Int64N(int64(jitter+n.spread)))
}

// carries reports whether the next packet arrives.
func (n *Network) carries(from, to *host) bool {
	if from == to {
		return true
	}
	if from.isOff || to.isOff {
		return false
	}
	for _, drops := range n.cuts {
		if (*drops)(from.name, to.name) {
			return false
		}
	}
	return n.loss == 0 || n.link(from, to).rand.Float64() >= n.loss
}
