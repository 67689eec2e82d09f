package simnet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// A pair is a connection from host a to host b.
type pair struct {
	*Network
	a, b      *Process
	listener  net.Listener
	near, far *conn
}

func withPair(t *testing.T, f func(*testing.T, pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := pair{Network: New(1)}
		p.a, p.b = p.Boot("a"), p.Boot("b")
		p.listener = must(p.b.Listen("tcp", ":80"))
		p.near = must(p.a.Dial(t.Context(), "tcp", "b:80")).(*conn)
		p.far = must(p.listener.Accept()).(*conn)
		f(t, p)
	})
}

func must[T any](x T, err error) T {
	if err != nil {
		panic(err)
	}
	return x
}

// wantRead reads until an error, for up to limit. A nil want stands for io.EOF.
func wantRead(t *testing.T, c net.Conn, limit time.Duration, text string, want error) {
	t.Helper()
	c.SetReadDeadline(time.Now().Add(limit))
	if got, err := io.ReadAll(c); string(got) != text || !errors.Is(err, want) {
		t.Errorf("read %.40q, %v, want %.40q, %v", got, err, text, want)
	}
}

func (p pair) wantDial(t *testing.T, want error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if _, err := p.a.Dial(ctx, "tcp", "b:80"); !errors.Is(err, want) {
		t.Errorf("Dial() = %v, want %v", err, want)
	}
}

func TestLossKeepsBytesInOrder(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.Degrade(0.4, 50*time.Millisecond)
		var sent bytes.Buffer
		for i := range 500 {
			must(io.MultiWriter(&sent, p.near).Write([]byte{byte(i), byte(i >> 8)}))
			time.Sleep(3 * time.Millisecond)
		}
		p.near.CloseWrite()
		p.near.Close()
		wantRead(t, p.far, time.Hour, sent.String(), nil)
	})
}

func TestPartitionHoldsBytesBack(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		must(p.near.Write([]byte("in flight")))
		p.Partition("b")
		wantRead(t, p.far, time.Minute, "", os.ErrDeadlineExceeded)
		p.wantDial(t, context.DeadlineExceeded)
		p.Heal()
		wantRead(t, p.far, maxResend+time.Second, "in flight", os.ErrDeadlineExceeded)
	})
}

func TestOneWayPartitionDeliversOnce(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.Block("b", "a")
		must(p.near.Write([]byte("request")))
		wantRead(t, p.far, time.Minute, "request", os.ErrDeadlineExceeded)
		p.Heal()
		wantRead(t, p.far, time.Minute, "", os.ErrDeadlineExceeded)
	})
}

func TestSilenceBreaksConnection(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		for _, c := range []*conn{p.near, p.far} {
			c.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 15 * time.Second, Count: 3})
		}
		p.Partition("a")
		must(p.near.Write([]byte("lost")))
		wantRead(t, p.near, 59*time.Second, "", os.ErrDeadlineExceeded)
		wantRead(t, p.near, 5*time.Second, "", syscall.ETIMEDOUT)
		wantRead(t, p.far, time.Second, "", syscall.ETIMEDOUT)
	})
}

func TestResetReachesBothEnds(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.Reset("a")
		wantRead(t, p.near, time.Second, "", syscall.ECONNRESET)
		wantRead(t, p.far, time.Second, "", syscall.ECONNRESET)
		p.wantDial(t, nil)
	})
}

func TestCloseWithUnreadBytesResets(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		must(p.near.Write([]byte("unread")))
		time.Sleep(time.Second)
		must(p.far.Write([]byte("goodbye")))
		p.far.Close()
		wantRead(t, p.near, time.Second, "goodbye", syscall.ECONNRESET)
		if len(p.a.host.conns)+len(p.b.host.conns) > 0 {
			t.Error("the hosts still list the connection")
		}
	})
}

func TestBytesThatCrossACloseArrive(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		must(p.near.Write([]byte("late")))
		time.Sleep(minLatency - 1)
		must(p.far.Write([]byte("goodbye")))
		p.far.Close()
		wantRead(t, p.near, time.Second, "goodbye", nil)
	})
}

func TestPortHasOneListener(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		if _, err := p.b.Listen("tcp", ":80"); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("a second Listen() = %v", err)
		}
		p.wantDial(t, nil)
		p.listener.Close()
		p.wantDial(t, syscall.ECONNREFUSED)
	})
}

// The next process gets the port at once, and keeps it when the goroutines of the dead one close their listener.
func TestKillFreesPorts(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.b.Kill(false)
		must(p.far.Write([]byte("from the dead")))
		wantRead(t, p.near, time.Second, "", syscall.ECONNRESET)
		p.wantDial(t, syscall.ECONNREFUSED)
		must(p.Boot("b").Listen("tcp", ":80"))
		p.listener.Close()
		p.wantDial(t, nil)
	})
}

func TestPowerOffIsSilent(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.b.Kill(true)
		must(p.near.Write([]byte("for the last run")))
		wantRead(t, p.near, 30*time.Second, "", os.ErrDeadlineExceeded)
		p.wantDial(t, context.DeadlineExceeded)
		p.Boot("b")
		wantRead(t, p.near, maxResend+time.Second, "", syscall.ECONNRESET)
	})
}

func TestUndoEndsOnePartition(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		first, second := p.Partition("a"), p.Partition("b")
		first()
		p.wantDial(t, context.DeadlineExceeded)
		second()
		p.wantDial(t, nil)
	})
}

func TestFreezeHoldsOnlyCurrentConnections(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.Freeze("a", "b")
		p.near.Write([]byte("late"))
		p.near.Close()
		wantRead(t, p.far, 2*defaultSilence, "", os.ErrDeadlineExceeded)
		p.wantDial(t, nil)
		p.Heal()
		wantRead(t, p.far, time.Second, "late", nil)
	})
}
