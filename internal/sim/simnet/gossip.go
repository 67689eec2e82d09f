package simnet

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

const packetBuffer = 1024

// gossip is a UDP and a TCP port. It implements memberlist.NodeAwareTransport.
type gossip struct {
	*listener
	at      netip.AddrPort
	packets chan *memberlist.Packet
}

// ListenGossip opens a port for package cluster. 0 picks a free one.
func (p *Process) ListenGossip(port uint16) (memberlist.NodeAwareTransport, netip.AddrPort, error) {
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	l, err := p.listenTCP(port)
	if err != nil {
		return nil, netip.AddrPort{}, err
	}
	l.gossip = &gossip{l, l.addr.(*net.TCPAddr).AddrPort(), make(chan *memberlist.Packet, packetBuffer)}
	return l.gossip, l.gossip.at, nil
}

func (g *gossip) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return g.at.Addr().AsSlice(), int(g.at.Port()), nil
}

func (g *gossip) PacketCh() <-chan *memberlist.Packet { return g.packets }
func (g *gossip) StreamCh() <-chan net.Conn           { return g.conns }

func (g *gossip) Shutdown() error {
	_ = g.Close() // memberlist's own transport is idempotent, too.
	return nil
}

func (g *gossip) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	return g.WriteTo(b, to.Addr)
}

func (g *gossip) WriteTo(b []byte, address string) (time.Time, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return time.Time{}, err
	}
	n, from := g.process.network, g.process.host
	n.mu.Lock()
	defer n.mu.Unlock()
	peer := n.byIP[to.Addr().Unmap()]
	if peer == nil || from.listeners[g.at.Port()] != g.listener || from.isMute || peer.isMute || !n.carries(from, peer) {
		return time.Now(), nil
	}
	b = slices.Clone(b)
	n.after(n.delay(from, peer), func() {
		l := peer.listeners[to.Port()]
		if l == nil || l.gossip == nil {
			return
		}
		select {
		case l.gossip.packets <- &memberlist.Packet{Buf: b, From: net.UDPAddrFromAddrPort(g.at), Timestamp: time.Now()}:
		default:
		}
	})
	return time.Now(), nil
}

func (g *gossip) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return g.DialTimeout(to.Addr, timeout)
}

func (g *gossip) DialTimeout(address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return g.process.Dial(ctx, "tcp", address)
}
