package cluster

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/vatwork/vatwork/internal/base/osutil/machine"
)

// carrier is a transport for memberlist that can also dial with a context.
type carrier struct {
	memberlist.NodeAwareTransport
	dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// simulatedSockets are the sockets of a machine in a simulation.
type simulatedSockets interface {
	machine.Sockets
	ListenGossip(port uint16) (memberlist.NodeAwareTransport, netip.AddrPort, error)
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// open opens the gossip port, in a simulation or with the operating system.
func (c *Config) open(bind netip.AddrPort) (carrier, netip.AddrPort, error) {
	if c.simulated == nil {
		return listen(bind, c.Logger)
	}
	t, at, err := c.simulated.ListenGossip(bind.Port())
	return carrier{t, c.simulated.Dial}, at, err
}

// socket is the transport of a node. Its streams are closed with the node, and not only after the StreamTimeout.
type socket struct {
	carrier
	inbound *inbound
	packets <-chan *memberlist.Packet
	closing context.Context // ends the streams that memberlist opens
}

// newSocket starts to receive from c, until Shutdown.
func newSocket(closing context.Context, c carrier, isEncrypted bool, logger *slog.Logger) *socket {
	s := &socket{carrier: c, inbound: newInbound(c.StreamCh()), packets: c.PacketCh(), closing: closing}
	if isEncrypted {
		filtered := make(chan *memberlist.Packet)
		s.packets = filtered
		s.inbound.tasks.Go(func() { filterPackets(s.inbound.ctx, c.PacketCh(), filtered, logger) })
	}
	return s
}

// PacketCh implements memberlist.Transport.
func (s *socket) PacketCh() <-chan *memberlist.Packet { return s.packets }

// StreamCh implements memberlist.Transport.
func (s *socket) StreamCh() <-chan net.Conn { return s.inbound.conns }

// Shutdown implements memberlist.Transport. It stops inbound last, because the listeners wait until their streams
// and packets are received.
func (s *socket) Shutdown() error {
	defer s.inbound.stop()
	return s.carrier.Shutdown()
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (s *socket) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	inTime, cancel := context.WithTimeout(s.closing, timeout)
	defer cancel()
	conn, err := s.dial(inTime, "tcp", to.Addr)
	if err != nil {
		return nil, err
	}
	return &boundConn{&versionConn{Conn: conn}, context.AfterFunc(s.closing, func() { conn.Close() })}, nil
}

// connects reports whether a member accepts streams. The member ignores this one, which has only a label.
func (s *socket) connects(address, label string, timeout time.Duration) bool {
	conn, err := s.DialAddressTimeout(memberlist.Address{Addr: address}, timeout)
	if err != nil {
		return false
	}
	defer conn.Close()
	return memberlist.AddLabelHeaderToStream(conn, label) == nil
}

// boundConn is a connection that closes when its context is done.
type boundConn struct {
	net.Conn
	stop func() bool
}

func (c *boundConn) Close() error {
	c.stop()
	return c.Conn.Close()
}
