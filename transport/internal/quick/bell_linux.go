//go:build (amd64 || arm64) && !plainsockets

package quick

import (
	"cmp"
	"os"
	"syscall"
	"time"
	"unsafe"
)

// An epollBell is an epoll instance with the socket in it. Go's poller waits for the instance. If it waited for the socket, it would
// wake the goroutine for all bytes, even those that another goroutine reads.
type epollBell struct {
	sock     syscall.RawConn
	file     *os.File // the epoll instance
	instance syscall.RawConn
	epoll    int // its descriptor
	event    syscall.EpollEvent
	errno    syscall.Errno

	change func(fd uintptr)      // sets the event of the socket to event
	isRung func(fd uintptr) bool // takes an event
}

func (q *fastSocket) newBell() (bell, error) {
	sock, err := q.SyscallConn()
	if err != nil {
		return nil, err
	}
	epoll, err := syscall.EpollCreate1(syscall.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	_ = syscall.SetNonblock(epoll, true) // Go's poller needs that.
	b := &epollBell{sock: sock, file: os.NewFile(uintptr(epoll), "epoll"), epoll: epoll}
	b.change = func(fd uintptr) {
		_, _, b.errno = syscall.RawSyscall6(syscall.SYS_EPOLL_CTL, uintptr(b.epoll), syscall.EPOLL_CTL_MOD, fd, uintptr(unsafe.Pointer(&b.event)), 0, 0)
	}
	b.isRung = func(uintptr) bool {
		var event syscall.EpollEvent // An ordinary system call would wake the scheduler's monitor thread.
		n, _, errno := syscall.RawSyscall6(syscall.SYS_EPOLL_PWAIT, uintptr(b.epoll), uintptr(unsafe.Pointer(&event)), 1, 0, 0, 0)
		return errno == 0 && n > 0
	}
	var refused error
	if b.instance, err = b.file.SyscallConn(); err == nil {
		err = sock.Control(func(fd uintptr) {
			refused = syscall.EpollCtl(epoll, syscall.EPOLL_CTL_ADD, int(fd), &syscall.EpollEvent{Events: syscall.EPOLLONESHOT})
		})
	}
	if err := cmp.Or(err, os.NewSyscallError("epoll_ctl", refused)); err != nil {
		b.file.Close()
		return nil, err
	}
	return b, nil
}

func (b *epollBell) set(isOn bool) error {
	b.event.Events = syscall.EPOLLONESHOT
	if isOn {
		b.event.Events |= syscall.EPOLLIN | syscall.EPOLLRDHUP
	}
	if err := b.sock.Control(b.change); err != nil {
		return err
	}
	if b.errno != 0 {
		return os.NewSyscallError("epoll_ctl", b.errno)
	}
	return nil
}

func (b *epollBell) wait() { _ = b.instance.Read(b.isRung) }

func (b *epollBell) ring() { _ = b.file.SetReadDeadline(time.Unix(1, 0)) }

func (b *epollBell) unring() { _ = b.file.SetReadDeadline(time.Time{}) }

func (b *epollBell) close() { b.file.Close() }
