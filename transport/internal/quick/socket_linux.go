//go:build (amd64 || arm64) && !plainsockets

package quick

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"unsafe"
)

// A fastSocket hides its system calls from Go's scheduler. They never block. For a system call that it knows about, the
// scheduler may wake a thread to watch it, and give the goroutine's processor away. With ordinary system calls, a serial call
// between two processes takes 1.15 times as long and 1.7 times the processor time, and a call of one of 64 callers takes 1.1
// times as long.
//
// Reads and writes of more than MaxBytes go through package net, because they may take long: meanwhile, no other goroutine
// could use the processor, and no garbage collection could begin. One goroutine at a time may read, and one may write.
type fastSocket struct {
	Socket
	in, out   transfer
	isHeld    bool // see hold
	lastBytes int  // see lastRead
}

// A transfer is one direction of a fastSocket. It has the arguments and results of the current system call.
type transfer struct {
	op, call    string // names of the operation and of the system call, for errors
	trap, flags uintptr
	p           []byte
	n           int
	errno       syscall.Errno

	// These functions are made once, because making one allocates memory.
	try    func(fd uintptr) (done bool)
	atOnce func(fd uintptr) (done bool)                 // calls try, and is done in any case
	when   func(try func(fd uintptr) (done bool)) error // calls try whenever the socket is ready, until it is done
}

// New returns sock with quick reads and writes, if it is a socket of package net.
func New(sock Socket) Socket {
	switch sock.(type) {
	case *net.TCPConn, *net.UnixConn:
	default:
		return sock
	}
	raw, err := sock.SyscallConn()
	if err != nil {
		return sock // It is closed, as the next read shows.
	}
	q := &fastSocket{
		Socket: sock,
		in:     transfer{op: "read", call: "recvfrom", trap: syscall.SYS_RECVFROM, flags: syscall.MSG_DONTWAIT, when: raw.Read},
		out:    transfer{op: "write", call: "sendto", trap: syscall.SYS_SENDTO, flags: syscall.MSG_DONTWAIT | syscall.MSG_NOSIGNAL, when: raw.Write},
	}
	q.in.try, q.out.try = q.in.once, q.out.once
	q.out.atOnce = func(fd uintptr) bool { q.out.once(fd); return true }
	return q
}

// once makes the system call. It returns false if the socket is not ready.
func (t *transfer) once(fd uintptr) (done bool) {
	for {
		n, _, errno := syscall.RawSyscall6(t.trap, fd, uintptr(unsafe.Pointer(unsafe.SliceData(t.p))), uintptr(len(t.p)), t.flags, 0, 0)
		switch errno {
		case syscall.EINTR:
			continue
		case syscall.EAGAIN:
			return false
		}
		t.n, t.errno = int(n), errno
		return true
	}
}

// hold implements holdable.
func (q *fastSocket) hold(isHeld bool) (wasHeld bool) {
	wasHeld, q.isHeld = q.isHeld, isHeld
	return wasHeld
}

// lastRead implements holdable.
func (q *fastSocket) lastRead() int { return q.lastBytes }

// Read implements net.Conn.
func (q *fastSocket) Read(p []byte) (n int, err error) {
	if q.isHeld {
		return 0, os.ErrDeadlineExceeded
	}
	if len(p) == 0 || len(p) > MaxBytes {
		q.lastBytes, err = q.Socket.Read(p)
		return q.lastBytes, err
	}
	n, err = q.move(&q.in, p, q.in.try)
	q.lastBytes = n
	hasRead()
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

// Write implements net.Conn.
func (q *fastSocket) Write(p []byte) (written int, err error) {
	if len(p) > MaxBytes {
		return q.Socket.Write(p)
	}
	wrote()
	for err == nil && len(p) > 0 {
		var n int
		n, err = q.move(&q.out, p, q.out.try)
		written, p = written+n, p[n:]
	}
	return written, err
}

// TryWrite implements TryWriter.
func (q *fastSocket) TryWrite(p []byte) (n int, err error) {
	wrote()
	return q.move(&q.out, p, q.out.atOnce)
}

// move reads or writes some bytes of p. With t.try, it waits until the socket is ready, and with t.atOnce it doesn't.
func (q *fastSocket) move(t *transfer, p []byte, try func(fd uintptr) (done bool)) (int, error) {
	t.p, t.n, t.errno = p, 0, 0
	err := t.when(try)
	t.p = nil
	if err == nil && t.errno == 0 {
		return t.n, nil
	}
	if op, ok := errors.AsType[*net.OpError](err); ok { // closed, or past its deadline
		err = op.Err
	} else if err == nil {
		err = os.NewSyscallError(t.call, t.errno)
	}
	return 0, &net.OpError{Op: t.op, Net: q.LocalAddr().Network(), Source: q.LocalAddr(), Addr: q.RemoteAddr(), Err: err}
}
