package transport

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vatwork/vatwork/internal/base/inframe"
)

// needByteCounts skips the test if TCP_INFO doesn't count bytes, as under qemu-user. It uses sockets of its own, so a bug in SampleLink skips nothing.
func needByteCounts(t *testing.T) {
	t.Helper()
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	sender := must(net.Dial("tcp", listener.Addr().String()))
	defer sender.Close()
	receiver := must(listener.Accept()).(*net.TCPConn)
	defer receiver.Close()
	must(sender.Write([]byte{1}))
	must(receiver.Read(make([]byte, 1)))
	file := must(receiver.File())
	defer file.Close()
	if must(unix.GetsockoptTCPInfo(int(file.Fd()), unix.IPPROTO_TCP, unix.TCP_INFO)).Bytes_received == 0 {
		t.Skip("this system's TCP_INFO has no byte counts")
	}
}

func isBusy(c *streamConn) bool {
	is, _ := c.SampleLink()
	return is
}

// TestBusyLink is on the real clock, so it waits for each state, and the test's timeout catches one that never comes.
func TestBusyLink(t *testing.T) {
	needByteCounts(t)
	dialed, accepted := connect(t, listenTLS(t, Config{}), listenTLS(t, Config{}))
	sender, receiver := dialed.(*streamConn), accepted.(*streamConn)
	isBusy(sender)
	isBusy(receiver)
	if err := sender.WriteFrames([][]byte{numbered(1, 64)}); err != nil {
		t.Fatal(err)
	}
	must(receiver.ReadFrame())
	if isBusy(sender) || isBusy(receiver) {
		t.Error("a small message has made the connection busy")
	}

	written := make(chan struct{})
	go func() {
		defer close(written)
		for frame := numbered(2, 64<<10); sender.WriteFrames([][]byte{frame}) == nil; {
		}
	}()
	for _, c := range []*streamConn{sender, receiver} {
		for !isBusy(c) {
			time.Sleep(time.Millisecond)
			inframe.Recycle(must(receiver.ReadFrame()))
		}
	}
	// A peer that doesn't read leaves a backlog, which doesn't move.
	for _, c := range []*streamConn{sender, receiver} {
		for isBusy(c) {
			time.Sleep(10 * time.Millisecond)
		}
	}
	receiver.Close()
	sender.Close()
	<-written
}

// TestPausedPeer sends to a peer that doesn't read. Only a connection that gets heartbeats may rely on that.
func TestPausedPeer(t *testing.T) {
	dialed, _ := connect(t, listenTLS(t, Config{}), listenTLS(t, Config{}))
	c := dialed.(*streamConn)
	if err := c.WriteFrames([][]byte{numbered(1, 64)}); err != nil {
		t.Fatal(err)
	}
	c.peer.Features, c.local.dialsOnly = c.peer.Features|featureHeartbeats, true
	for _, isPaused := c.SampleLink(); !isPaused; _, isPaused = c.SampleLink() {
		time.Sleep(time.Millisecond)
	}
	c.local.dialsOnly = false
	if _, isPaused := c.SampleLink(); isPaused {
		t.Error("a connection without heartbeats reports a paused peer")
	}
}
