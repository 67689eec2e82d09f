package topics

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"runtime"
	"sync"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/schemas"
	"github.com/coder/websocket"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/ticker"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
	"github.com/vatwork/vatwork/web"
)

// A pipeListener accepts the connections that a test sends it.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error   { close(l); return nil }
func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func (l pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	l <- far
	return near, nil
}

// openPage does what `await x.subscribe(update)` does in a browser. The page gives r one value at a time.
func (s *scene) openPage(r *reader, x ref.Object, register func(*schemas.Registry)) {
	handler, listener := web.NewHandler(s.from.(*vatwork.Node), web.Options{}), make(pipeListener)
	s.must(web.Publish(handler, "x", x, register))
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(listener) }()
	ctx, cancel := context.WithCancel(s.Context())
	client := &http.Client{Transport: &http.Transport{DialContext: listener.dial}}
	c, _, err := websocket.Dial(ctx, "ws://localhost/x", &websocket.DialOptions{HTTPClient: client})
	s.must(err)
	r.vanish = func() { cancel(); _ = c.CloseNow() }
	s.Cleanup(func() { r.vanish(); _ = server.Close() })

	say := func(format string, args ...any) {
		_ = c.Write(ctx, websocket.MessageText, fmt.Appendf(nil, format, args...))
	}
	calls, ended := make(chan func(), 1<<12), make(chan error, 3)
	r.wait = sync.OnceValue(func() error { return <-ended })
	r.cancel = func() { say(`["release",1,1]`); ended <- context.Canceled }
	go func() {
		for call := range calls {
			call()
		}
	}()
	answer := func(id int, arguments []any) {
		if len(arguments) > 0 { // Otherwise the node asks whether the callback has a method.
			if err := r.Update(ctx, uint32(arguments[0].(float64))); err != nil {
				say(`["reject",%d,["error","Error",%q]]`, id, err)
				return
			}
		}
		say(`["resolve",%d,["undefined"]]`, id)
	}
	go func() {
		defer close(calls)
		for id := 0; ; {
			_, text, err := c.Read(ctx)
			var m []any
			if err != nil || json.Unmarshal(text, &m) != nil {
				ended <- errors.New("the connection has ended")
				return
			}
			switch m[0] {
			case "stream":
				id++
				var arguments []any
				if call := m[1].([]any); len(call) > 3 {
					arguments = call[3].([]any)
				}
				callID := id
				calls <- func() { answer(callID, arguments) }
			case "resolve":
				ended <- nil
			case "reject":
				ended <- fmt.Errorf("%s", text)
			}
		}
	}()
	say(`["push",["pipeline",0,["subscribe"],[["export",-1]]]]`)
	say(`["pull",1]`)
}

// A streamFeed offers a topic to subscribers whose interface has a streaming method.
type streamFeed struct {
	api.ReceiverServer
	*scene
	topic       *vat.Topic[uint32]
	isStreaming bool // It uses that method.
}

func (f streamFeed) Subscribe(ctx context.Context, to api.Receiver) error {
	send := to.Tell
	if f.isStreaming {
		send = to.Stream
	}
	return f.serve(ctx, f.topic, func(ctx context.Context, value uint32) error { return send(ctx, value, api.Sender{}) })
}

// A frozen page takes a bounded number of goroutines, and gets all its values when it thaws.
func TestFrozenPage(t *testing.T) {
	inScenesAt(t, []string{"page", "far page"}, func(s *scene) {
		for _, hasStreams := range []bool{false, true} {
			topic, thawed, name := new(vat.Topic[uint32]), make(chan struct{}), fmt.Sprint("prices-", hasStreams)
			r := &reader{before: func(context.Context, uint32) error { <-thawed; return nil }}
			if hasStreams {
				s.must(vatwork.Publish(s.Context(), s.host, name, api.NewReceiver(streamFeed{scene: s, topic: topic})))
				s.openPage(r, vatwork.Find[api.Receiver](s.from, name), api.RegisterSchema)
			} else {
				s.offer(topic)
				s.openPage(r, vatwork.Find[ticker.Ticker](s.from, "prices"), ticker.RegisterSchema)
			}
			time.Sleep(time.Second)
			before := runtime.NumGoroutine()
			publish(topic, countTo(600))
			time.Sleep(time.Second)
			if more := runtime.NumGoroutine() - before; more > 200 {
				s.Errorf("with streams %v, the page takes %d goroutines", hasStreams, more)
			}
			close(thawed)
			topic.Close(nil)
			s.must(r.wait())
			s.wantValues(r, countTo(600))
		}
	})
}

// stopWebServer stops the node that serves the pages, and checks that it returns nil within a time.
func (s *scene) stopWebServer(most time.Duration) {
	s.Helper()
	began := time.Now()
	if err := s.from.(*vatwork.Node).Close(); err != nil || time.Since(began) > most {
		s.Errorf("Close() = %v after %v, want nil within %v", err, time.Since(began), most)
	}
}

// A web server's stop waits for a page that reads the rest of a closed topic, even if that closes only during the stop.
func TestStopDeliversClosedTopic(t *testing.T) {
	for _, closeAfter := range []time.Duration{0, 500 * time.Millisecond} {
		inScenesAt(t, places[3:], func(s *scene) {
			topic, values := new(vat.Topic[uint32]), countTo(40)
			s.offer(topic)
			r := s.subscribe(taking(100 * time.Millisecond))
			publish(topic, values)
			time.AfterFunc(closeAfter, func() { topic.Close(nil) })
			time.Sleep(time.Millisecond)
			s.stopWebServer(6 * time.Second)
			s.wantValues(r, values)
			if err := r.wait(); err != nil && s.place == "far page" {
				s.Errorf("the subscription has ended with %v", err)
			}
		})
	}
}

// It doesn't wait for a page that has stopped reading a closed topic, or for the endless topic that a method goes on to.
func TestStopEndsEndlessSubscription(t *testing.T) {
	for _, isFrozen := range []bool{false, true} {
		inScenesAt(t, places[4:], func(s *scene) {
			history, live := &vat.Topic[uint32]{Keep: 20}, &vat.Topic[uint32]{Keep: 300}
			publish(history, countTo(20))
			history.Close(nil)
			publish(live, countTo(300))
			s.must(vatwork.Publish(s.Context(), s.host, "prices", ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) error {
				return errors.Join(s.serve(ctx, history, to.Update), s.serve(ctx, live, to.Update))
			})))
			r := s.subscribe(func(ctx context.Context, value uint32) error {
				if isFrozen && value == 10 {
					return taking(time.Hour)(ctx, value)
				}
				return taking(100*time.Millisecond)(ctx, value)
			})
			s.stopWebServer(3 * time.Second)
			if n := len(r.values()); !isFrozen && n < 20 {
				s.Errorf("the page has %d values, want the history's 20", n)
			}
		})
	}
}
