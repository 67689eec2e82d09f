package quick

import (
	"net"
	"syscall"
)

// A Socket is a connection of TCP or of a Unix domain socket.
type Socket interface {
	net.Conn
	syscall.Conn
	CloseWrite() error
}

// A TryWriter is a socket that can write without waiting for the peer.
type TryWriter interface {
	// TryWrite writes as much of p as the socket takes at once.
	TryWrite(p []byte) (int, error)
}

// MaxBytes is the most that is read or written at a time without telling Go's scheduler. A system call of that size takes some tenths of
// a millisecond. Each piece wakes the peer: with pieces of 64 KiB, calls with 64 KiB each way took 1.25 times as long, and calls with 1 MiB
// 1.15 times.
const MaxBytes = 2 << 20

// A holdable is a socket whose reads can be kept from the network.
type holdable interface {
	// hold makes reads fail with os.ErrDeadlineExceeded, until it is called with false.
	hold(isHeld bool) (wasHeld bool)
	// lastRead returns how many bytes the latest read from the network has brought.
	lastRead() int
}
