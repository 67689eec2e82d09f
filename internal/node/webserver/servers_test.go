package webserver

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
)

func serve(t *testing.T, page http.Handler) *Servers {
	t.Helper()
	s, err := Listen(slog.New(slog.DiscardHandler), Endpoint{Setting: "{HTTP}", Address: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	s.Handle("{HTTP}", "/", page)
	s.Serve()
	return s
}

// The parts of the node that pages use are closed after the web server.
func TestWebServerAwaitsRequests(t *testing.T) {
	begun, hasEnded := make(chan struct{}), atomic.Bool{}
	slow := func(_ http.ResponseWriter, r *http.Request) {
		close(begun)
		<-r.Context().Done()
		for range 10_000 { // This gives Close time to return too early.
			runtime.Gosched()
		}
		hasEnded.Store(true)
	}
	s := serve(t, http.HandlerFunc(slow))
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		if r, err := http.Post(s.URLs()[0], "text/plain", http.NoBody); err == nil {
			r.Body.Close()
		}
	}()
	<-begun
	if err := s.Close(); err != nil {
		t.Errorf("Close() = %v, want nil", err)
	}
	if !hasEnded.Load() {
		t.Error("Close() has returned while a request was handled")
	}
	<-answered
}

// TestWebServerFlooded keeps more connections open than a web server takes. The oldest one ends, and a page is served.
func TestWebServerFlooded(t *testing.T) {
	s := serve(t, http.NotFoundHandler())
	defer s.Close()
	var idle []net.Conn
	for range MaxConns + 1 {
		c, err := net.Dial("tcp", strings.TrimPrefix(s.URLs()[0], "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		idle = append(idle, c)
	}
	if _, err := idle[0].Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("reading from the oldest connection: %v, want %v", err, io.EOF)
	}
	r, err := http.Get(s.URLs()[0])
	if err != nil {
		t.Fatal(err)
	}
	r.Body.Close()
	http.DefaultClient.CloseIdleConnections()
}
