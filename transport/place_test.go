package transport

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil"
)

// socketPath returns a path for a Unix socket, in a new folder with a short name.
func socketPath(t *testing.T) string {
	t.Helper()
	dir := must(os.MkdirTemp("", "vat"))
	t.Cleanup(func() { os.RemoveAll(dir) })
	return listenUnix + filepath.Join(dir, "s")
}

func listenTLSAt(t *testing.T, addr string, cfg Config) (Network, error) {
	t.Helper()
	n, err := ListenTLS(addr, newIdentityT(t), cfg)
	if err == nil {
		t.Cleanup(func() { n.Close() })
	}
	return n, err
}

func TestUnixSocketIsRemoved(t *testing.T) {
	at := socketPath(t)
	path := strings.TrimPrefix(at, listenUnix)
	for range 2 {
		n := must(listenTLSAt(t, at, Config{}))
		if got, want := n.Addrs(), "unix!"+path; len(got) != 1 || got[0] != want {
			t.Errorf("Addrs = %q, want %q", got, want)
		}
		n.Close()
		if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("after Close: %v", err)
		}
	}
}

// A port may be in use for some milliseconds after its listener was closed: see osutil.Listen.
func TestListenAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := must(net.Listen("tcp", "127.0.0.1:0"))
		at := old.Addr().String()
		if _, err := listenTLSAt(t, at, Config{}); !osutil.IsErrno(err, syscall.EADDRINUSE) {
			t.Errorf("at a port that stays in use: %v, want EADDRINUSE", err)
		}
		time.AfterFunc(50*time.Millisecond, func() { old.Close() })
		if _, err := listenTLSAt(t, at, Config{}); err != nil {
			t.Error(err)
		}
	})
}

// A vat replaces the socket of a killed process, but not the socket of a running process, nor another file.
func TestUnixSocketLeftBehind(t *testing.T) {
	at := socketPath(t)
	path := strings.TrimPrefix(at, listenUnix)
	dead := must(net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"}))
	dead.SetUnlinkOnClose(false)
	dead.Close()
	alice := must(listenTLSAt(t, at, Config{}))
	if _, err := listenTLSAt(t, at, Config{}); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("a second one at the same path: %v, want EADDRINUSE", err)
	}
	connect(t, must(listenTLSAt(t, "", Config{})), alice)

	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := listenTLSAt(t, listenUnix+file, Config{}); err == nil {
		t.Error("listens at a file")
	}
	if got := must(os.ReadFile(file)); string(got) != "precious" {
		t.Errorf("the file holds %q", got)
	}
	long := listenUnix + "/" + strings.Repeat("a", 200)
	if _, err := listenTLSAt(t, long, Config{}); err == nil || !strings.Contains(err.Error(), "201") {
		t.Errorf("a long path: %v", err)
	}
}

// An address that does not answer leaves time for the next one.
func TestDialSharesItsTime(t *testing.T) {
	t.Parallel()
	hole := must(net.Listen("tcp", "127.0.0.1:0")) // takes connections, and never says anything
	defer hole.Close()
	alice, bob := listenTLS(t, Config{}), listenTLS(t, Config{})
	for timeout := time.Second; ; timeout *= 4 {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		conn, err := alice.Dial(ctx, bob.LocalID(), append([]string{tcpScheme + hole.Addr().String()}, bob.Addrs()...))
		cancel()
		if err == nil {
			conn.Close()
			return
		}
		if timeout > time.Minute { // A busy machine needs longer for a handshake.
			t.Fatal(err)
		}
	}
}
