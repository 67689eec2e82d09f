package slowlinks_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/web"
)

func TestMain(m *testing.M) { fixture.NodeMain(m) }

// A line forwards connections at a limited rate in each direction.
type line struct {
	rate     int // bytes a second
	buffer   int // bytes that it takes at once, as a proxy does; may be 0
	isFrozen atomic.Bool
}

// join forwards between a and b until either fails or the test ends. What is in its buffer is lost if a write fails.
func (l *line) join(t *testing.T, a, b net.Conn) {
	ctx, cancel := context.WithCancel(t.Context())
	context.AfterFunc(ctx, func() { a.Close(); b.Close() })
	var running sync.WaitGroup
	running.Go(func() { defer cancel(); l.forward(ctx, a, b) })
	running.Go(func() { defer cancel(); l.forward(ctx, b, a) })
	t.Cleanup(running.Wait)
}

func (l *line) forward(ctx context.Context, to, from net.Conn) {
	const piece = 16 << 10
	pieces := make(chan []byte, l.buffer/piece)
	go func() {
		defer close(pieces)
		for ctx.Err() == nil {
			b := make([]byte, piece)
			n, err := from.Read(b)
			select {
			case pieces <- b[:n]:
			case <-ctx.Done():
			}
			if err != nil {
				return
			}
		}
	}()
	for b := range pieces {
		time.Sleep(time.Duration(len(b)) * time.Second / time.Duration(l.rate))
		if l.isFrozen.Load() {
			<-ctx.Done()
		}
		if _, err := to.Write(b); err != nil {
			return
		}
	}
}

// reports is an object whose results have as many bytes as its argument says.
type reports struct{ ran atomic.Int32 }

func (r *reports) Greet(_ context.Context, name string) (string, error) {
	var size int
	if _, err := fmt.Sscan(name, &size); err == nil { // Polls and uploads don't count.
		r.ran.Add(1)
	}
	return strings.Repeat("x", size), nil
}

// An order is a number of results of one size.
type order struct{ count, size int }

// await waits until the methods of o have run, and one more: see fetchAsPage.
func (r *reports) await(t *testing.T, o order) {
	fixture.Until(t, func() bool { return int(r.ran.Load()) == o.count+1 })
}

// fetch makes the calls of o. It also polls meanwhile, which resets a connection that was closed too early. wait returns how many results
// have arrived.
func (o order) fetch(t *testing.T, from greeting.Greeter) (wait func() int) {
	var got atomic.Int32
	var calls, polls sync.WaitGroup
	for range o.count {
		calls.Go(func() {
			if text, err := from.Greet(t.Context(), fmt.Sprint(o.size)); err == nil && len(text) == o.size {
				got.Add(1)
			}
		})
	}
	ctx, cancel := context.WithCancel(t.Context())
	polls.Go(func() { _, _ = from.Greet(ctx, "0") })
	polls.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			polls.Go(func() { _, _ = from.Greet(ctx, "") })
		}
	})
	t.Cleanup(polls.Wait)
	return func() int {
		defer cancel()
		calls.Wait()
		return int(got.Load())
	}
}

// A site is a web server, and the connections that it has accepted.
type site struct {
	http.Server
	conns sync.Map
}

func serveSite(t *testing.T, node *vatwork.Node, x *reports, l net.Listener) *site {
	h, object := web.NewHandler(node, web.Options{}), greeting.NewGreeter(x)
	defer object.Release()
	fixture.Check(t, web.Publish(h, "reports", object, greeting.RegisterSchema))
	s := new(site)
	s.Handler, s.ConnContext = h, func(ctx context.Context, c net.Conn) context.Context {
		s.conns.Store(c, nil)
		return ctx
	}
	go s.Serve(l)
	t.Cleanup(s.exit)
	return s
}

// exit closes all sockets, as the end of the process does.
func (s *site) exit() {
	s.Close()
	for c := range s.conns.Range {
		c.(net.Conn).Close()
	}
}

const pageCall = `["push",["pipeline",0,["greet"],["%d"]]]`

func clientOver(conn net.Conn) *http.Client {
	dial := func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	return &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
}

func openPage(t *testing.T, conn net.Conn) *websocket.Conn {
	page, _, err := websocket.Dial(t.Context(), "ws://localhost/reports", &websocket.DialOptions{HTTPClient: clientOver(conn)})
	fixture.Check(t, err)
	page.SetReadLimit(-1)
	return page
}

// fetchAsPage is like fetch. The page releases each result as it arrives, as Cap'n Web does.
func (o order) fetchAsPage(t *testing.T, page *websocket.Conn) (wait func() int) {
	send := func(format string, n int) {
		_ = page.Write(t.Context(), websocket.MessageText, fmt.Appendf(nil, format, n)) // The count shows a failure.
	}
	got := make(chan int, 1)
	go func() {
		defer page.CloseNow()
		for n := 0; ; {
			_, text, err := page.Read(t.Context())
			if err != nil {
				got <- n
				return
			}
			var id int
			if _, err := fmt.Sscanf(string(text[:min(len(text), 20)]), `["resolve",%d,`, &id); err == nil && len(text) > o.size {
				n++
				go send(`["release",%d,1]`, id)
			}
		}
	}()
	for id := 1; id <= o.count; id++ {
		send(pageCall, o.size)
		send(`["pull",%d]`, id)
	}
	send(pageCall, 0) // When this runs, the last pull has arrived.
	return func() int { return <-got }
}
