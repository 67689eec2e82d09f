package cluster

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
)

// flood is a connection whose other side never stops sending.
type flood struct{ net.Conn }

func (flood) Read(b []byte) (int, error) { return len(b), nil }
func (flood) Close() error               { return nil }
func (flood) RemoteAddr() net.Addr       { return &net.TCPAddr{} }

func TestInboundStreamsBounded(t *testing.T) {
	from := make(chan net.Conn)
	in := newInbound(from)
	defer in.stop()
	open := func() net.Conn {
		from <- flood{}
		return <-in.conns
	}
	first, second := open(), open()
	if n, err := io.CopyN(io.Discard, first, 2*maxInbound); err == nil || n > maxInbound {
		t.Errorf("the first stream read %d bytes, %v, want an error after at most %d", n, err, maxInbound)
	}
	if n, err := io.CopyN(io.Discard, second, smallInbound); err != nil {
		t.Errorf("a small state beside it: %d bytes, %v, want %d", n, err, smallInbound)
	}
	first.Close()
	if n, err := io.CopyN(io.Discard, second, maxInbound/2); err != nil {
		t.Errorf("a large state after it: %d bytes, %v, want %d", n, err, maxInbound/2)
	}
}

// Members open streams and give them up when they stop, and so do load balancers: nobody has to read about that. A stream of another
// program is worth a warning.
func TestEmptyStreamIsNotLogged(t *testing.T) {
	t.Parallel()
	var log fixture.Log
	cfg := configOf("alice")
	cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
	alice := start(t, cfg)
	for _, data := range []string{"", "\x00"} {
		conn, err := net.Dial("tcp", alice.GossipAddr())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(conn, data); err != nil {
			t.Fatal(err)
		}
		_ = conn.(*net.TCPConn).CloseWrite()
		_, _ = io.Copy(io.Discard, conn) // until alice has closed the stream
		conn.Close()
		const refusal = "unacceptable label"
		if got, want := strings.Contains(log.String(), refusal), data != ""; got != want {
			t.Errorf("after the bytes %q, the log says %q: %v, want %v\n%s", data, refusal, got, want, log.String())
		}
		if strings.Contains(log.String(), "level=ERROR") {
			t.Errorf("after the bytes %q, the log has an error:\n%s", data, log.String())
		}
	}
}

// TestSilentStreams opens more streams than a node accepts, and sends nothing. A member can still join.
func TestSilentStreams(t *testing.T) {
	t.Parallel()
	const tooMany = 16
	cfg := configOf("alice")
	cfg.Timing.StreamTimeout = time.Hour // the node does not close a stream for its silence
	alice := start(t, cfg)
	streams := make([]net.Conn, maxStreams+tooMany)
	for i := range streams {
		conn, err := net.Dial("tcp", alice.GossipAddr())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		streams[i] = conn
	}
	for i, conn := range streams[:tooMany] {
		_ = conn.SetReadDeadline(time.Now().Add(patience))
		if _, err := conn.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("stream %d of %d is still open, want at most %d", i, len(streams), maxStreams)
		}
	}
	cfg = configOf("bob")
	cfg.Join = []string{alice.GossipAddr()}
	start(t, cfg).waits(alice.id)
}
