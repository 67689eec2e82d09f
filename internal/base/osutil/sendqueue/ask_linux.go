package sendqueue

import (
	"time"

	"golang.org/x/sys/unix"
)

// probeOften makes TCP ask its peer each second, both when it is idle and when the peer's window is closed. Linux before 6.15 doesn't
// know the last option. It keeps doubling the pause while the window is closed, and so notices later that the peer has vanished.
func probeOften(fd int) {
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, 1)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, 1)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_KEEPCNT, 9)
	_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_RTO_MAX_MS, 1000)
}

func ask(fd int) State {
	bytes, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ)
	if err != nil {
		return State{}
	}
	state := State{IsKnown: true, Unsent: bytes}
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil { // The peer of a Unix socket can't vanish.
		return state
	}
	// TCP sends rarely to a peer without room, so an old acknowledgment counts only if something has been sent since.
	if info.Probes > 0 || info.Unacked > 0 && info.Last_data_sent < info.Last_ack_recv {
		state.Silence = time.Duration(info.Last_ack_recv) * time.Millisecond
	}
	return state
}
