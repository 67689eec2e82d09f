package systems

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"sync"

	"github.com/coder/websocket"

	nodes "github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/web"
)

// serveWeb serves an Echo to pages. It uses TCP only.
func serveWeb(Transport, string) (*Server, error) {
	folder, err := os.MkdirTemp("", "vw")
	if err != nil {
		return nil, err
	}
	remove := func() error { return os.RemoveAll(folder) }
	ctx, cancel := startTime()
	defer cancel()
	quiet := slog.New(slog.DiscardHandler)
	node, err := nodes.Start(ctx, nodes.Config{Name: "web", Data: folder, Grace: -1, Logger: quiet})
	if err != nil {
		return nil, errors.Join(err, remove())
	}
	objects := web.NewHandler(node, web.Options{Logger: quiet})
	err = web.Publish(objects, "echo", wire.NewEcho(echo{}), wire.RegisterSchema)
	l, failed := listen(TCP)
	if err = errors.Join(err, failed); err != nil {
		return nil, errors.Join(err, node.Close(), remove())
	}
	s := &http.Server{Handler: objects}
	go s.Serve(l) // until Close
	return &Server{l.Addr().String(), func() error { return errors.Join(s.Close(), node.Close(), remove()) }}, nil
}

// dialWeb connects to a server of Cap'n Web, whose main object is an Echo.
func dialWeb(ctx context.Context, _ Transport, addr string) (Caller, error) {
	conn, err := dial(ctx, TCP, addr)
	if err != nil {
		return nil, err
	}
	out := &batches{Conn: conn, filled: make(chan struct{}, 1)}
	dialer := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return out, nil }}
	go out.writeAll()
	socket, _, err := websocket.Dial(ctx, "ws://"+addr+"/objects/echo", &websocket.DialOptions{HTTPClient: &http.Client{Transport: dialer}})
	if err != nil {
		return nil, errors.Join(err, out.Close())
	}
	socket.SetReadLimit(-1)
	c := &webCaller{socket: socket, calls: map[int]chan error{}, done: make(chan struct{})}
	go c.readAll()
	return greet(ctx, c)
}

// batches joins the messages of many callers: the client should do as little as possible, because the server is measured.
type batches struct {
	net.Conn
	filled chan struct{}

	mu  sync.Mutex // guards out
	out []byte
}

func (b *batches) Write(message []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.out = append(b.out, message...)
	b.wake()
	return len(message), nil
}

func (b *batches) wake() {
	select {
	case b.filled <- struct{}{}:
	default:
	}
}

func (b *batches) Close() error {
	defer b.wake() // ends writeAll
	return b.Conn.Close()
}

func (b *batches) writeAll() {
	var out []byte
	for range b.filled {
		runtime.Gosched() // Others may be about to add more.
		b.mu.Lock()
		b.out, out = out[:0], b.out
		b.mu.Unlock()
		if _, err := b.Conn.Write(out); err != nil {
			return // The reader gets an error, too.
		}
	}
}

// A webCaller is a client of Cap'n Web.
type webCaller struct {
	socket *websocket.Conn
	done   chan struct{}

	mu    sync.Mutex // guards what follows
	last  int        // id of a call
	calls map[int]chan error
	err   error
}

func (c *webCaller) send(message []byte) error {
	return c.socket.Write(context.Background(), websocket.MessageText, message)
}

func (c *webCaller) readAll() {
	defer close(c.done)
	var err error
	for err == nil {
		var message []byte
		if _, message, err = c.socket.Read(context.Background()); err == nil {
			err = c.handle(message)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = err
	for _, call := range c.calls {
		call <- err
	}
}

// handle ends the call of a result, and releases the result as capnweb does.
func (c *webCaller) handle(message []byte) error {
	rest, isResult := bytes.CutPrefix(message, []byte(`["resolve",`))
	digits, _, _ := bytes.Cut(rest, []byte(","))
	id, err := strconv.Atoi(string(digits))
	if !isResult || err != nil {
		return fmt.Errorf("the server sent %.200s", message)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.calls[id] <- nil
	delete(c.calls, id)
	return c.send(fmt.Appendf(nil, `["release",%d,1]`, id))
}

func (c *webCaller) Echo(_ context.Context, data []byte) error {
	call := make(chan error, 1)
	c.mu.Lock()
	if c.err != nil {
		defer c.mu.Unlock()
		return c.err
	}
	c.last++
	c.calls[c.last] = call
	push := base64.RawStdEncoding.AppendEncode([]byte(`["push",["pipeline",0,["echo"],[["bytes","`), data)
	err := errors.Join(c.send(append(push, `"]]]]`...)), c.send(fmt.Appendf(nil, `["pull",%d]`, c.last)))
	c.mu.Unlock()
	if err != nil {
		return err
	}
	return <-call
}

func (c *webCaller) Stream(ctx context.Context, data []byte, n int) error {
	for range n {
		if err := c.Echo(ctx, data); err != nil {
			return err
		}
	}
	return nil
}

func (c *webCaller) Close() error {
	err := c.socket.CloseNow()
	<-c.done
	return err
}
