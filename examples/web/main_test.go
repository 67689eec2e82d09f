package main

import (
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/vatwork/vatwork/internal/testutil/browser"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/nodetest"
)

// TestBoardInBrowser lets Alice and Bob draw in two browsers. Bob loses his connection, keeps drawing, and comes back.
func TestBoardInBrowser(t *testing.T) {
	const reads = "willReadFrequently" // a hint for pages that read their drawings, as isDrawn does
	alice, bob := browser.Open(t, reads), browser.Open(t, reads, "ERR_CONNECTION_REFUSED")
	pages, err := newHandler(nodetest.New(t).Start("board"))
	if err != nil {
		t.Fatal(err)
	}
	forAlice, forBob := newServer(t, pages), newServer(t, pages)
	defer forBob.cut()
	defer forAlice.cut()
	defer bob.Close()
	defer alice.Close()

	alice.Do(chromedp.Navigate(forAlice.url() + "?name=Alice"))
	bob.Do(chromedp.Navigate(forBob.url() + "?name=Bob"))
	alice.WaitFor("Alice", "Bob")
	bob.WaitFor("Alice", "Bob")
	draw(alice, 200)
	bob.WaitUntil(isDrawn(200))
	draw(bob, 300)
	alice.WaitUntil(isDrawn(300))
	alice.Shoot("together")

	forBob.cut()
	bob.WaitFor("No connection")
	alice.WaitUntil(`!document.querySelector("#people").innerText.includes("Bob")`)
	draw(bob, 400)
	draw(alice, 500)
	bob.Shoot("alone")
	forBob.listen()
	alice.WaitFor("Bob")
	alice.WaitUntil(isDrawn(400))
	bob.WaitUntil(isDrawn(500))
	bob.WaitUntil(`!document.querySelector("#message").innerText`)
	bob.Shoot("back")
}

// draw draws a line at a height, with the mouse.
func draw(w *browser.Window, y float64) {
	steps := []chromedp.Action[chromedp.Void]{chromedp.MouseEvent(chromedp.MousePressed, 350, y, chromedp.ButtonLeft)}
	for x := 360.0; x <= 850; x += 10 {
		steps = append(steps, chromedp.MouseEvent(chromedp.MouseMoved, x, y, chromedp.ButtonLeft))
	}
	w.Do(append(steps, chromedp.MouseEvent(chromedp.MouseReleased, 850, y, chromedp.ButtonLeft))...)
}

// isDrawn returns an expression that tells whether the page shows a line at a height, from one end to the other.
func isDrawn(y int) string {
	return fmt.Sprintf(`[355, 600, 845].every(x => {
		const canvas = document.querySelector("canvas"), at = canvas.getBoundingClientRect()
		return canvas.getContext("2d").getImageData((x - at.x) * devicePixelRatio, (%d - at.y) * devicePixelRatio, 1, 1).data[3] > 0
	})`, y)
}

// A server can lose all its connections, and come back at the same address.
type server struct {
	*testing.T
	handler  http.Handler
	address  string
	mu       sync.Mutex
	listener net.Listener
	conns    []net.Conn
}

func newServer(t *testing.T, h http.Handler) *server {
	s := &server{T: t, handler: h, address: "127.0.0.1:0"}
	s.listen()
	return s
}

func (s *server) url() string { return "http://" + s.address + "/" }

func (s *server) listen() {
	l, err := net.Listen("tcp", s.address)
	if err != nil {
		s.Fatal(err)
	}
	s.listener, s.address = l, l.Addr().String()
	web := http.Server{Handler: s.handler, ConnState: func(c net.Conn, state http.ConnState) {
		if state == http.StateNew {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.conns = append(s.conns, c)
		}
	}}
	go web.Serve(l)
}

func (s *server) cut() {
	s.listener.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.conns {
		c.Close()
	}
	s.conns = nil
}
