//go:build unix

package pg

import (
	"encoding/binary"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

const socket = ".s.PGSQL.5432"

// A Proxy stands between clients and a server, and can do to them what networks do. Clients must not encrypt, nor need a password.
type Proxy struct {
	Folder string // of its socket
	server string // the folder of the server's socket

	mu      sync.Mutex // guards the fields below
	isDown  bool
	handle  func(*Request)
	clients map[net.Conn]bool
}

// NewProxy starts a proxy for a server. It ends with the test.
func NewProxy(t *testing.T, s *Server) *Proxy {
	t.Helper()
	folder, err := os.MkdirTemp("", "proxy") // a short path, for sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(folder) })
	l, err := net.Listen("unix", filepath.Join(folder, socket))
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{Folder: folder, server: s.Folder, clients: map[net.Conn]bool{}}
	var all sync.WaitGroup
	all.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			all.Go(func() { p.serve(client) })
		}
	})
	t.Cleanup(func() {
		l.Close()
		p.Cut(true)
		all.Wait()
	})
	return p
}

// Address returns the address of the proxy for a driver.
func (p *Proxy) Address() string { return AddressIn(p.Folder) }

// Handle sets what happens to requests from now on. f is called for each, on a goroutine of its connection. nil answers all.
//
//	p.Handle(func(r *pg.Request) {
//		if strings.Contains(r.Text(), "UPDATE") {
//			r.Run()   // The server commits,
//			r.Break() // and the client doesn't learn it.
//		}
//	})
func (p *Proxy) Handle(f func(*Request)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.handle = f
}

// Cut breaks all connections. If isDown is true, it refuses new ones until Cut is called with false. The server goes on with what it runs.
func (p *Proxy) Cut(isDown bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isDown = isDown
	for c := range p.clients {
		c.Close()
	}
}

func (p *Proxy) serve(client net.Conn) {
	defer client.Close()
	p.mu.Lock()
	isRefused := p.isDown
	p.clients[client] = true
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.clients, client)
	}()
	if isRefused {
		return
	}
	server, err := net.Dial("unix", filepath.Join(p.server, socket))
	if err != nil {
		return
	}
	defer server.Close()
	r := &Request{client: client, server: server}
	if r.text, err = readMessage(client, 0); err != nil { // The first message has no type.
		return
	}
	r.finish()
	for !r.isBroken && r.read() == nil {
		p.mu.Lock()
		handle := p.handle
		p.mu.Unlock()
		if handle != nil {
			handle(r)
		}
		r.finish()
	}
}

// A Request has the messages that a client sends before it waits for an answer: usually a statement.
type Request struct {
	client, server   net.Conn
	text, answer     []byte
	hasRun, isBroken bool
}

// Text returns the messages. They contain the text of a statement, and may contain its arguments.
func (r *Request) Text() string { return string(r.text) }

// IsWrite reports whether the request changes entries of package saved.
func (r *Request) IsWrite() bool {
	has := func(part string) bool { return strings.Contains(r.Text(), part) }
	return has("SELECT * FROM") && has("vatwork_write_") || has("INSERT INTO vatwork_entries") && !has("CREATE FUNCTION")
}

// Break breaks the connection of the client. The server gets the request only if Run is called, which may be much later.
func (r *Request) Break() {
	r.isBroken = true
	r.client.Close()
}

// Run makes the server run the request, and returns when it has answered. The client gets the answer later, when the function of Handle returns.
func (r *Request) Run() {
	if r.hasRun {
		return
	}
	r.hasRun = true
	if _, err := r.server.Write(r.text); err != nil {
		r.Break()
		return
	}
	for {
		message, err := readMessage(r.server, 1)
		r.answer = append(r.answer, message...)
		if err != nil {
			_, _ = r.client.Write(r.answer) // A server that stops says why.
			r.Break()
			return
		}
		if message[0] == 'Z' { // The server is ready for the next request.
			return
		}
	}
}

// finish gives the client its answer, unless the connection was broken.
func (r *Request) finish() {
	if r.isBroken {
		return
	}
	r.Run()
	_, _ = r.client.Write(r.answer)
}

// read reads the next request.
func (r *Request) read() error {
	r.text, r.answer, r.hasRun = nil, nil, false
	for {
		message, err := readMessage(r.client, 1)
		if err != nil {
			return err
		}
		r.text = append(r.text, message...)
		if message[0] == 'Q' || message[0] == 'S' { // Query or Sync
			return nil
		}
	}
}

// readMessage reads a message: its type, which has the given size, then its length, and then the rest.
func readMessage(from io.Reader, typeSize int) ([]byte, error) {
	message := make([]byte, typeSize+4)
	if _, err := io.ReadFull(from, message); err != nil {
		return nil, err
	}
	rest := make([]byte, max(4, binary.BigEndian.Uint32(message[typeSize:]))-4)
	_, err := io.ReadFull(from, rest)
	return append(message, rest...), err
}
