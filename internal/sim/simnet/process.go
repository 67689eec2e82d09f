package simnet

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// A Process owns sockets on a host. It implements machine.Sockets.
type Process struct {
	network   *Network
	host      *host
	listeners []*listener
	isDead    bool
}

// IP returns the address of the process's host.
func (p *Process) IP() netip.Addr { return p.host.ip }

// Kill ends the process. Bytes that it has sent are lost unless they have arrived. If powerOff is set, the host falls
// silent until the next Boot. Otherwise it resets the process's connections, and refuses new ones.
//
// The goroutines of the process notice nothing: their reads block, and their writes vanish.
func (p *Process) Kill(powerOff bool) {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	p.isDead, p.host.isOff = true, powerOff
	for _, l := range p.listeners {
		l.unbind()
	}
	for _, c := range slices.Clone(p.host.conns) {
		if c.process == p {
			c.fail(syscall.ECONNRESET)
			c.sendReset()
		}
	}
}

// LookupNetIP resolves the name of a host.
func (p *Process) LookupNetIP(_ context.Context, _, name string) ([]netip.Addr, error) {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	ip, err := p.resolve(name)
	if err != nil {
		return nil, err
	}
	return []netip.Addr{ip}, nil
}

func (p *Process) resolve(name string) (netip.Addr, error) {
	if h := p.network.hosts[name]; h != nil {
		return h.ip, nil
	}
	ip, err := netip.ParseAddr(name)
	switch ip = ip.Unmap(); {
	case name == "", name == "localhost", name == "127.0.0.1", ip == netip.IPv6Loopback(), ip.IsUnspecified():
		return p.host.ip, nil
	case err != nil:
		return ip, &net.DNSError{Err: "no such host in the simulation", Name: name, IsNotFound: true}
	}
	return ip, nil
}

func splitAddress(address string) (host string, port uint16, err error) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, err
	}
	number, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("address %s: invalid port", address)
	}
	return host, uint16(number), nil
}

func opError(op string, errno syscall.Errno) error {
	return &net.OpError{Op: op, Net: "tcp", Err: os.NewSyscallError(op, errno)}
}

// freePort returns an ephemeral port.
func (h *host) freePort() uint16 {
	for {
		if h.lastPort = max(h.lastPort+1, 32768); h.listeners[h.lastPort] == nil {
			return h.lastPort
		}
	}
}

const backlog = 4096 // as on Linux

type listener struct {
	process *Process
	addr    net.Addr
	conns   chan net.Conn
	closed  chan struct{}
	gossip  *gossip // nil unless the port also receives packets
}

// Listen implements machine.Sockets. A TCP listener always gets the IP address of its host.
func (p *Process) Listen(network, address string) (net.Listener, error) {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	if network == "unix" {
		if p.network.unix[address] != nil {
			return nil, opError("listen", syscall.EADDRINUSE)
		}
		l := p.newListener(&net.UnixAddr{Net: network, Name: address})
		if !p.isDead {
			p.network.unix[address] = l
		}
		return l, nil
	}
	_, port, err := splitAddress(address)
	if err != nil {
		return nil, err
	}
	l, err := p.listenTCP(port)
	if err != nil {
		return nil, err
	}
	return l, nil
}

func (p *Process) listenTCP(port uint16) (*listener, error) {
	if port == 0 {
		port = p.host.freePort()
	}
	if p.host.listeners[port] != nil {
		return nil, opError("listen", syscall.EADDRINUSE)
	}
	l := p.newListener(net.TCPAddrFromAddrPort(netip.AddrPortFrom(p.host.ip, port)))
	if !p.isDead {
		p.host.listeners[port] = l
	}
	return l, nil
}

func (p *Process) newListener(addr net.Addr) *listener {
	l := &listener{process: p, addr: addr, conns: make(chan net.Conn, backlog), closed: make(chan struct{})}
	p.listeners = append(p.listeners, l)
	return l
}

// unbind frees the address, unless a later listener has it.
func (l *listener) unbind() {
	p := l.process
	if tcp, ok := l.addr.(*net.TCPAddr); ok && p.host.listeners[uint16(tcp.Port)] == l {
		delete(p.host.listeners, uint16(tcp.Port))
	} else if p.network.unix[l.addr.String()] == l {
		delete(p.network.unix, l.addr.String())
	}
}

func (l *listener) Addr() net.Addr { return l.addr }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.process.network.mu.Lock()
	defer l.process.network.mu.Unlock()
	select {
	case <-l.closed:
		return net.ErrClosed
	default:
	}
	close(l.closed)
	l.unbind()
	for {
		select {
		case c := <-l.conns:
			c.(*conn).fail(syscall.ECONNRESET)
			c.(*conn).sendReset()
		default:
			return nil
		}
	}
}

// Dial implements machine.Sockets.
func (p *Process) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if network == "unix" {
		p.network.mu.Lock()
		defer p.network.mu.Unlock()
		return p.connect(p.network.unix[address], &net.UnixAddr{Net: network})
	}
	name, port, err := splitAddress(address)
	if err != nil {
		return nil, err
	}
	ips, err := p.LookupNetIP(ctx, "ip", name)
	if err != nil {
		return nil, err
	}
	// Linux sends a SYN seven times, and doubles the pause each time.
	for pause := time.Second; pause <= 64*time.Second; pause *= 2 {
		if err := sleep(ctx, p.roundTrip(ips[0])); err != nil {
			return nil, err
		}
		if c, err := p.syn(ips[0], port); c != nil || err != nil {
			return c, err
		}
		if err := sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
	return nil, opError("dial", syscall.ETIMEDOUT)
}

func sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return &net.OpError{Op: "dial", Net: "tcp", Err: ctx.Err()}
	}
}

func (p *Process) roundTrip(to netip.Addr) time.Duration {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	peer := n.byIP[to]
	if peer == nil {
		return 0
	}
	return n.delay(p.host, peer) + n.delay(peer, p.host)
}

// syn makes one attempt to connect. It returns nil and no error if there is no answer.
func (p *Process) syn(to netip.Addr, port uint16) (net.Conn, error) {
	n := p.network
	n.mu.Lock()
	defer n.mu.Unlock()
	peer := n.byIP[to]
	if p.isDead || peer == nil || !n.carries(p.host, peer) || !n.carries(peer, p.host) {
		return nil, nil
	}
	l := peer.listeners[port]
	if l != nil && l.gossip != nil && (p.host.isMute || peer.isMute) {
		return nil, nil
	}
	return p.connect(l, net.TCPAddrFromAddrPort(netip.AddrPortFrom(p.host.ip, p.host.freePort())))
}

// connect connects to l, which may be nil.
func (p *Process) connect(l *listener, from net.Addr) (net.Conn, error) {
	if l == nil || p.isDead || len(l.conns) == backlog {
		return nil, opError("dial", syscall.ECONNREFUSED)
	}
	near, far := p.newConn(from), l.process.newConn(l.addr)
	near.peer, far.peer = far, near
	l.conns <- far
	return near, nil
}
