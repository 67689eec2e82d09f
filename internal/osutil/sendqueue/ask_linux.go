package sendqueue

import (
	"time"

	"golang.org/x/sys/unix"
)

func ask(fd int) (bytes int, stalled time.Duration) {
	bytes, _ = unix.IoctlGetInt(fd, unix.SIOCOUTQ) // zero after an error
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return bytes, 0
	}
	ms := info.Last_ack_recv
	if info.Unacked == 0 { // The kernel of a frozen peer still answers window probes.
		ms = max(ms, info.Last_data_sent)
	}
	return bytes, time.Duration(ms) * time.Millisecond
}
