//go:build (amd64 || arm64) && !plainsockets

package quick

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
)

// A withholding socket keeps back the last byte of each write while isOn is set, and sends it with the next one.
type withholding struct {
	net.Conn
	isOn bool
	rest []byte
}

func (w *withholding) Write(p []byte) (int, error) {
	all := append(w.rest, p...)
	n := len(all)
	if w.isOn {
		n--
	}
	w.rest = all[n:]
	_, err := w.Conn.Write(all[:n])
	return len(p), err
}

// A redirected socket writes to what NewTLS returns, as in package transport.
type redirected struct {
	net.Conn
	to io.Writer
}

func (r *redirected) Write(p []byte) (int, error) { return r.to.Write(p) }

// tlsPair connects a reader and a writer through Unix sockets, where bytes have arrived when their write returns. The writer logs its secrets.
func tlsPair(t *testing.T, secrets io.Writer) (*TLS, *tls.Conn, *withholding) {
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	check(err)
	var ends [2]net.Conn
	for i, fd := range fds {
		file := os.NewFile(uintptr(fd), "socket")
		ends[i], err = net.FileConn(file)
		check(errors.Join(err, file.Close()))
		t.Cleanup(func() { ends[i].Close() })
	}
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	cert, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	check(err)
	sock, below := New(ends[0].(Socket)), &withholding{Conn: ends[1]}
	above := &redirected{sock, sock}
	server := tls.Server(above, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}}})
	writer, greeted := tls.Client(below, &tls.Config{InsecureSkipVerify: true, KeyLogWriter: secrets}), make(chan error)
	go func() { greeted <- writer.Handshake() }()
	check(errors.Join(server.Handshake(), <-greeted))
	reader, records := NewTLS(server, sock)
	above.to = records
	return reader, writer, below
}

// TestReadJoinsRecords expects all complete records in one read, which neither waits for an incomplete one nor loses it.
func TestReadJoinsRecords(t *testing.T) {
	reader, writer, below := tlsPair(t, nil)
	write := func(records ...string) {
		for _, r := range records {
			if _, err := io.WriteString(writer, r); err != nil {
				t.Fatal(err)
			}
		}
	}
	read := func(room int, want string) {
		t.Helper()
		p := make([]byte, room)
		if n, err := reader.Read(p); string(p[:n]) != want || err != nil {
			t.Fatalf("Read() = %q, %v, want %q", p[:n], err, want)
		}
	}
	write("a", "b", "c")
	read(100, "abc")

	write("de", "fg")
	read(3, "def")
	read(3, "g")

	below.isOn = true
	write("h", "i", "j")
	read(100, "hi")

	below.isOn = false
	write("k")
	if err := writer.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if rest, err := io.ReadAll(reader); string(rest) != "jk" || err != nil {
		t.Errorf("the rest is %q, %v, want jk", rest, err)
	}
}
