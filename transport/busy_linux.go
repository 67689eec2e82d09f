package transport

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// bulkBytes is more than heartbeats and a few small calls take.
const bulkBytes = 8 << 10

// TakeBusy reports whether TCP has moved a backlog in either direction since the last call. That needs acknowledgements, so the link works
// both ways, but answers wait behind the backlog. Only one goroutine may call it.
func (c *streamConn) TakeBusy() (isBusy bool) {
	sock, ok := c.stream.(syscall.Conn)
	if above, isAbove := c.stream.(interface{ NetConn() net.Conn }); isAbove {
		sock, ok = above.NetConn().(syscall.Conn)
	}
	if !ok {
		return false
	}
	raw, err := sock.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // It fails if the connection is closed.
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			// The kernel of a paused peer acknowledges small calls, too, but they leave no backlog.
			isBusy = info.Notsent_bytes > 0 && info.Bytes_acked > c.moved.acked || info.Bytes_received >= c.moved.received+bulkBytes
			c.moved.acked, c.moved.received = info.Bytes_acked, info.Bytes_received
		}
	})
	return isBusy
}
