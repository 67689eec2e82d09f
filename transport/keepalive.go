package transport

import (
	"crypto/tls"
	"net"
	"syscall"
	"time"
)

// keepAliveProbes is how many probes in a row may stay unanswered.
const keepAliveProbes = 3

// maxKeepAlive is about the longest time between probes that Linux accepts.
const maxKeepAlive = 9 * time.Hour

// keepAlive makes the system probe the other end of a silent TCP connection, and break the connection if there is no answer. It also sets
// maxResend. It does nothing for other connections. every is Limits.KeepAlive.
func keepAlive(conn net.Conn, every time.Duration) {
	if t, ok := conn.(*tls.Conn); ok {
		conn = t.NetConn()
	}
	tcp, ok := conn.(interface {
		syscall.Conn
		SetKeepAliveConfig(net.KeepAliveConfig) error
	})
	if !ok {
		return
	}
	every = min(every, maxKeepAlive)
	// An error means that the system has no such option, or that the connection is closed, which
	// the next read shows.
	_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{
		Enable:   every > 0,
		Idle:     every,
		Interval: every,
		Count:    keepAliveProbes,
	})
	if every > 0 {
		limitSilence(tcp, (keepAliveProbes+1)*every)
	}
}
