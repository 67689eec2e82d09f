package transport

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// maxResend is the longest pause before unacknowledged bytes are sent again. By default, Linux doubles the pause each
// time, to two minutes, so a connection that was cut for 20 seconds could stay silent for as long after that.
const maxResend = 2 * time.Second

// limitSilence sets maxResend, which Linux before 6.15 does not know. It also breaks the connection when sent bytes
// stay unacknowledged for giveUp. Linux sends no probes meanwhile, and would send the bytes again for a quarter of an hour.
// The options belong together: with maxResend alone, Linux gives up after half a minute.
func limitSilence(sock syscall.Conn, giveUp time.Duration) {
	if setTCP(sock, unix.TCP_RTO_MAX_MS, maxResend) {
		watchOwnLink(sock, giveUp, maxResend)
	}
	setTCP(sock, unix.TCP_USER_TIMEOUT, giveUp)
}

// If bytes can't leave the machine, because its own link is down, Linux tries 15 times, whatever giveUp is. With maxResend, that takes
// only 27 seconds. So the pause grows once eight attempts have failed, after 11 seconds. Other outages keep the short pause.
const (
	quickAttempts = 8
	ownLinkCheck  = 5 * time.Second // so that five attempts are left at the next check
)

// resendPause returns the longest pause for a connection whose last attempts have failed.
func resendPause(attempts uint8, giveUp time.Duration) time.Duration {
	if attempts < quickAttempts {
		return maxResend
	}
	return min(max((giveUp-15*time.Second)/5, maxResend), 2*time.Minute)
}

// watchOwnLink applies resendPause until sock is closed. pause is the current setting.
func watchOwnLink(sock syscall.Conn, giveUp, pause time.Duration) {
	time.AfterFunc(ownLinkCheck, func() {
		var info *unix.TCPInfo
		err := control(sock, func(fd int) (err error) {
			info, err = unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
			return err
		})
		if err != nil {
			return
		}
		next := resendPause(info.Probes, giveUp)
		if next != pause {
			setTCP(sock, unix.TCP_RTO_MAX_MS, next)
		}
		watchOwnLink(sock, giveUp, next)
	})
}

// setTCP sets an option of TCP that is a time, and reports whether the system knows the option.
func setTCP(sock syscall.Conn, option int, value time.Duration) bool {
	return control(sock, func(fd int) error { return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, option, int(value.Milliseconds())) }) == nil
}

// control calls f with the descriptor of sock. It fails if sock is closed.
func control(sock syscall.Conn, f func(fd int) error) error {
	raw, err := sock.SyscallConn()
	if err != nil {
		return err
	}
	if closed := raw.Control(func(fd uintptr) { err = f(int(fd)) }); closed != nil {
		return closed
	}
	return err
}
