package soak

import (
	"net"
	"strings"
	"sync"
)

// A link is one direction between two vats.
type link struct{ from, to string }

// A network forwards the TCP connections between vats. It can cut and stall them.
type network struct {
	listeners map[link]net.Listener // at which one vat dials another

	mu      sync.Mutex        // guards the fields below
	targets map[string]string // the host and port of each vat
	conns   map[net.Conn]link // with the direction of what is read from each
	held    map[link]bool     // the directions that stall
	change  sync.Cond         // of held
}

// newNetwork returns a network between all vats. The caller must close it, even after an error.
func newNetwork() (*network, error) {
	n := &network{listeners: map[link]net.Listener{}, targets: map[string]string{}, conns: map[net.Conn]link{}, held: map[link]bool{}}
	n.change.L = &n.mu
	for _, from := range names {
		for _, to := range othersOf(from) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				return n, err
			}
			n.listeners[link{from, to}] = l
			go n.serve(l, link{from, to})
		}
	}
	return n, nil
}

// addr returns the address at which one vat reaches another.
func (n *network) addr(from, to string) string {
	return "tcp!" + n.listeners[link{from, to}].Addr().String()
}

// setTarget sets the real address of a vat, for new connections.
func (n *network) setTarget(name, addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.targets[name] = strings.TrimPrefix(addr, "tcp!")
}

func (n *network) serve(l net.Listener, dials link) {
	for {
		from, err := l.Accept()
		if err != nil {
			return
		}
		n.mu.Lock()
		target := n.targets[dials.to]
		n.mu.Unlock()
		to, err := net.Dial("tcp", target)
		if err != nil {
			from.Close()
			continue
		}
		go n.copy(from, to, dials)
		go n.copy(to, from, link{dials.to, dials.from})
	}
}

// copy forwards one direction of a connection while it is not held.
func (n *network) copy(from, to net.Conn, direction link) {
	n.mu.Lock()
	n.conns[from] = direction
	n.mu.Unlock()
	for buffer := make([]byte, 32<<10); ; {
		size, err := from.Read(buffer)
		if err != nil {
			break
		}
		n.mu.Lock()
		for n.held[direction] {
			n.change.Wait()
		}
		n.mu.Unlock()
		if _, err := to.Write(buffer[:size]); err != nil {
			break
		}
	}
	from.Close()
	to.Close()
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.conns, from)
}

// hold stalls what one vat sends to another, or lets it go on.
func (n *network) hold(from, to string, isHeld bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.held[link{from, to}] = isHeld
	n.change.Broadcast()
}

// cut breaks all connections between two vats. They can open new ones.
func (n *network) cut(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c, direction := range n.conns {
		if direction == (link{a, b}) || direction == (link{b, a}) {
			_ = c.(*net.TCPConn).SetLinger(0)
			c.Close()
		}
	}
}

func (n *network) close() {
	for dials, l := range n.listeners {
		l.Close()
		n.hold(dials.from, dials.to, false)
		n.cut(dials.from, dials.to)
	}
}
