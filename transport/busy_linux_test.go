package transport

import (
	"testing"
	"time"
)

// TestTakeBusy is on the real clock, so it waits for each state, and the test's timeout catches one that never comes.
func TestTakeBusy(t *testing.T) {
	dialed, accepted := connect(t, listenTLS(t, Config{}), listenTLS(t, Config{}))
	sender, receiver := dialed.(*streamConn), accepted.(*streamConn)
	sender.TakeBusy()
	receiver.TakeBusy()
	if err := sender.WriteFrames([][]byte{numbered(1, 64)}); err != nil {
		t.Fatal(err)
	}
	must(receiver.ReadFrame())
	if sender.TakeBusy() || receiver.TakeBusy() {
		t.Error("a small message has made the connection busy")
	}

	written := make(chan struct{})
	go func() {
		defer close(written)
		for frame := numbered(2, 64<<10); sender.WriteFrames([][]byte{frame}) == nil; {
		}
	}()
	for _, c := range []*streamConn{sender, receiver} {
		for !c.TakeBusy() {
			time.Sleep(time.Millisecond)
			Recycle(must(receiver.ReadFrame()))
		}
	}
	// A peer that doesn't read leaves a backlog, which doesn't move.
	for _, c := range []*streamConn{sender, receiver} {
		for c.TakeBusy() {
			time.Sleep(10 * time.Millisecond)
		}
	}
	receiver.Close()
	sender.Close()
	<-written
}
