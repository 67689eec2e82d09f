package transport

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// maxResend returns the longest pause before unacknowledged bytes are sent again. By default, Linux doubles the pause each
// time, to two minutes, so a connection that was cut for 20 seconds could stay silent for as long after that. A shorter pause than this
// would break the connection before giveUp if the machine's own link is down, because Linux then tries only 15 times.
func maxResend(giveUp time.Duration) time.Duration {
	return min(max(giveUp/10, 2*time.Second), 2*time.Minute)
}

// limitSilence sets maxResend, which Linux before 6.15 does not know. It also breaks the connection when sent bytes
// stay unacknowledged for giveUp. Linux sends no probes meanwhile, and would send the bytes again for a quarter of an hour.
func limitSilence(sock syscall.Conn, giveUp time.Duration) {
	setTCP(sock, unix.TCP_RTO_MAX_MS, maxResend(giveUp))
	setTCP(sock, unix.TCP_USER_TIMEOUT, giveUp)
}

// setTCP sets an option of TCP that is a time, if the system knows the option.
func setTCP(sock syscall.Conn, option int, value time.Duration) {
	raw, err := sock.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, option, int(value.Milliseconds()))
	})
}
