//go:build (amd64 || arm64) && !plainsockets && !race

package turns

import (
	"os"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

const hasKernelTimers = true

const maxKernelTimers = 16 // busy vats of one process whose timers get a descriptor and a thread; beyond: they use Go's timers

var kernelTimers atomic.Int32

// A kernelTimer is a timerfd in Go's poller. Setting it wakes no thread, and its expiry wakes the one that polls.
//
// No thread polls while the last one that did is running a method. So a watchdog thread waits for the timer, too, and steps in if
// an expiry goes unhandled. Handling all expiries there would make 64 concurrent handoffs a tenth slower, because a thread that
// returns from a system call wakes the runtime's monitor.
type kernelTimer struct {
	fd       uintptr
	file     *os.File
	setAt    *atomic.Int64 // the owner's; it changes when an expiry is handled
	isClosed atomic.Int64  // 0 or 1

	// The watchdog's arguments for ppoll:
	expiry   pollFD
	patience syscall.Timespec
}

type pollFD struct {
	fd              int32
	events, revents int16
}

// watchdogPatience is how long an expiry may go unhandled.
const watchdogPatience = 2 * time.Millisecond

// newKernelTimer returns nil if the process can't have one. expire may also be called when the timer hasn't expired. setAt must be 0
// while no expiry is needed, and differ for each call of set.
func newKernelTimer(setAt *atomic.Int64, expire func()) *kernelTimer {
	const monotonic, pollIn = 1, 1
	if kernelTimers.Add(1) > maxKernelTimers {
		kernelTimers.Add(-1)
		return nil
	}
	fd, _, errno := syscall.RawSyscall(syscall.SYS_TIMERFD_CREATE, monotonic, syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if errno != 0 {
		kernelTimers.Add(-1)
		return nil
	}
	t := &kernelTimer{fd: fd, file: os.NewFile(fd, "timer"), setAt: setAt, expiry: pollFD{fd: int32(fd), events: pollIn}}
	if !t.set(0) { // A sandbox may allow one call and not the other, and close could then not wake the watchdog.
		t.free()
		return nil
	}
	raw, _ := t.file.SyscallConn() // It fails only for a nil file.
	// The poller is edge-triggered, so each expiry wakes this goroutine without a read. It ends when the file is closed.
	go raw.Read(func(uintptr) bool { expire(); return false })
	go t.watch(expire)
	return t
}

// set makes the timer expire once, after d, or never if d is 0. It reports whether it could.
func (t *kernelTimer) set(d time.Duration) bool {
	spec := [2]syscall.Timespec{1: syscall.NsecToTimespec(int64(d))}
	_, _, errno := syscall.RawSyscall6(syscall.SYS_TIMERFD_SETTIME, t.fd, 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0)
	return errno == 0
}

// close leaves the rest to the watchdog, because expire may need a lock of the caller.
func (t *kernelTimer) close() {
	t.set(time.Nanosecond)
	t.isClosed.Store(1)
}

func (t *kernelTimer) free() {
	_ = t.file.Close()
	kernelTimers.Add(-1)
}

// watch is the watchdog.
func (t *kernelTimer) watch(expire func()) {
	defer t.free()
	for t.awaitNeglect(); t.isClosed.Load() == 0; t.awaitNeglect() {
		expire()
		time.Sleep(watchdogPatience) // This thread now polls, for the expiries that follow.
	}
}

// awaitNeglect returns when an expiry has gone unhandled, the timer is closed, or ppoll fails.
//
// It gives up the goroutine's processor first, which an ordinary system call would keep for up to 20 ms. Until it has one again,
// the stack must not grow, so it reads the atomic values directly. The race detector must not run either, and its coverage counters
// would, so such builds use Go's timers.
//
//go:nosplit
//go:norace
func (t *kernelTimer) awaitNeglect() {
	setAt, isClosed := (*int64)(unsafe.Pointer(t.setAt)), (*int64)(unsafe.Pointer(&t.isClosed))
	expiry, patience := uintptr(unsafe.Pointer(&t.expiry)), uintptr(unsafe.Pointer(&t.patience))
	entersyscallblock()
	for *isClosed == 0 {
		if _, _, errno := syscall.RawSyscall6(syscall.SYS_PPOLL, expiry, 1, 0, 0, 0, 0); errno != 0 && errno != syscall.EINTR {
			break
		}
		expired := *setAt
		t.patience.Nsec = int64(watchdogPatience)
		syscall.RawSyscall6(syscall.SYS_PPOLL, 0, 0, patience, 0, 0, 0)
		if expired != 0 && *setAt == expired {
			break
		}
	}
	exitsyscall()
}

// The runtime keeps these two for other packages: see go.dev/issue/67401.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
