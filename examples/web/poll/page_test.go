package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/sim/memdb"
	"github.com/vatwork/vatwork/internal/testutil/browser"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// A balancer passes requests to the running nodes in turn, and can lose replies.
type balancer struct {
	net.Listener
	backends [2]backend
	requests atomic.Uint32
	onReply  atomic.Pointer[func()] // If set, it runs in place of the next reply, whose connection is then cut.
}

type backend struct {
	node     *vatwork.Node
	site     http.Handler
	isKilled atomic.Bool
}

func (b *balancer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	i := b.requests.Add(1) % 2
	if b.backends[i].isKilled.Load() {
		i = 1 - i
	}
	b.backends[i].site.ServeHTTP(w, r)
}

func (b *balancer) Accept() (net.Conn, error) {
	c, err := b.Listener.Accept()
	return lossyConn{c, b}, err
}

type lossyConn struct {
	net.Conn
	of *balancer
}

func (c lossyConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(`["resolve",`)) {
		if f := c.of.onReply.Swap(nil); f != nil {
			(*f)()
			return 0, errors.Join(net.ErrClosed, c.Close())
		}
	}
	return c.Conn.Write(p)
}

// TestPage votes in two browsers. Every first reply is lost, and once the poll's node is killed before the retry.
func TestPage(t *testing.T) {
	longtests.Slow(t)
	windows := []*browser.Window{browser.Open(t, "WebSocket", "503"), browser.Open(t, "WebSocket", "503")}
	ctx, nodes, db, front := t.Context(), nodetest.New(t), memdb.New(1), new(balancer)
	var host atomic.Pointer[backend] // of the poll
	for i, name := range []string{"one", "two"} {
		b := &front.backends[i]
		b.node = nodes.Start(name, func(cfg *vatwork.Config) {
			cfg.ServerInterceptors = append(cfg.ServerInterceptors, func(ctx context.Context, call vat.ServerCall, next func(context.Context) error) error {
				if call.Method.MethodName == "vote" {
					host.Store(b)
				}
				return next(ctx)
			})
		})
		var err error
		b.site, err = newSite(b.node)
		if err := errors.Join(err, serve(ctx, b.node, saved.ServeOptions{Shared: db.Connect(name, b.isKilled.Load)})); err != nil {
			t.Fatal(err)
		}
	}
	server := httptest.NewUnstartedServer(front)
	front.Listener, server.Listener = server.Listener, front
	server.Start()
	defer server.Close()

	for i, w := range windows {
		defer w.Close()
		var link string
		err := vat.Retry(ctx, func() (err error) {
			link, err = polls.At(front.backends[0].node, "lunch").Invite(ctx, fmt.Sprint("voter", i))
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		w.Do(chromedp.Navigate(server.URL + "/page/#" + url.QueryEscape(link)))
		w.WaitFor("Pizza: 0")
	}
	for clicks := 1; clicks <= 3; clicks++ {
		for i, w := range windows {
			victim := make(chan *backend, 1)
			front.onReply.Store(new(func() {
				if b := host.Load(); clicks == 2 && i == 0 {
					b.isKilled.Store(true) // cuts it off from the database and from new requests
					victim <- b
				}
				close(victim)
			}))
			w.WaitUntil(fmt.Sprintf(`(document.querySelectorAll("button")[%d].click(), true)`, i))
			select {
			case b := <-victim:
				if b != nil {
					nodes.Kill(b.node)
				}
			case <-w.Context.Done():
				t.Fatal("the vote got no reply")
			}
			w.WaitFor(fmt.Sprintf("Votes left: %d.", votesPerVoter-clicks))
		}
	}
	if err := polls.At(host.Load().node, "lunch").Finish(ctx); err != nil {
		t.Fatal(err)
	}
	for _, w := range windows {
		w.WaitFor("Final result", "Pizza: 3", "Ramen: 3", "Tacos: 0")
	}
	windows[0].Shoot("poll")
}
