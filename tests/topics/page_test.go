package topics

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/schemas"
	"github.com/coder/websocket"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
	"github.com/vatwork/vatwork/web"
)

// openPage does what `await x[method](update)` does in a browser. The page gives r one value at a time. A text stands for
// the number that it begins with.
func (s *scene) openPage(r *reader, x ref.Object, method string, register func(*schemas.Registry)) {
	handler, listener := web.NewHandler(s.from.(*vatwork.Node), web.Options{}), make(fixture.Listener)
	s.must(web.Publish(handler, "x", x, register))
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(listener) }()
	ctx, cancel := context.WithCancel(s.Context())
	dial := func(context.Context, string, string) (net.Conn, error) {
		near, far := net.Pipe()
		listener <- far
		return near, nil
	}
	client := &http.Client{Transport: &http.Transport{DialContext: dial}}
	c, _, err := websocket.Dial(ctx, "ws://localhost/x", &websocket.DialOptions{HTTPClient: client})
	s.must(err)
	c.SetReadLimit(-1)
	r.vanish = func() { _ = c.CloseNow(); cancel() } // A canceled handler must not get its error out.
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
	answer := func(id int, value *uint32) {
		if value != nil { // Otherwise the node asks whether the callback has a method.
			if err := r.Update(ctx, *value); err != nil {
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
			if head, _, isPadded := bytes.Cut(text, []byte("  ")); isPadded {
				text = append(head, `"]]]`...)
			}
			if err != nil || json.Unmarshal(text, &m) != nil {
				ended <- errors.New("the connection has ended")
				return
			}
			switch m[0] {
			case "stream":
				id++
				var value *uint32
				if call := m[1].([]any); len(call) > 3 {
					value = new(numberOf(call[3].([]any)[0]))
					if r.onRead != nil {
						r.onRead()
					}
				}
				callID := id
				calls <- func() { answer(callID, value) }
			case "resolve":
				ended <- nil
			case "reject":
				ended <- fmt.Errorf("%s", text)
			}
		}
	}()
	say(`["push",["pipeline",0,[%q],[["export",-1]]]]`, method)
	say(`["pull",1]`)
	r.ping = func() { _ = c.Ping(ctx) }
}

func numberOf(argument any) uint32 {
	if text, isText := argument.(string); isText {
		n, _ := strconv.Atoi(text)
		return uint32(n)
	}
	return uint32(argument.(float64))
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

// It doesn't wait for a page that has stopped reading a closed topic, or for the endless topic that a method goes on to. It reports
// the backlog.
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
			const most = 5 * time.Second // two for the history, one for the page's next answer, and one for the backlog
			began := time.Now()
			if err := s.from.(*vatwork.Node).Close(); !strings.Contains(fmt.Sprint(err), "values were dropped") || time.Since(began) > most {
				s.Errorf("Close() = %v after %v, want a count of dropped values within %v", err, time.Since(began), most)
			}
			if n := len(r.values()); !isFrozen && n < 20 {
				s.Errorf("the page has %d values, want the history's 20", n)
			}
		})
	}
}

// A page takes over a second for each value of another node's topic. The stop of its web server counts the values that it never gets.
func TestStopReportsBacklogOfSlowPage(t *testing.T) {
	for _, isClosed := range []bool{false, true} {
		inScenesAt(t, places[4:], func(s *scene) {
			topic := new(vat.Topic[uint32])
			s.offer(topic)
			s.subscribe(taking(1500 * time.Millisecond))
			if publish(topic, countTo(200)); isClosed {
				topic.Close(nil)
			}
			fixture.WantError(s.T, s.from.(*vatwork.Node).Close(), "values were dropped")
		})
	}
}

// A frozen page has been sent all values of a closed topic. The stop doesn't wait for its answers.
func TestStopLeavesPageWithoutBacklog(t *testing.T) {
	inOneWayScenesAt(t, places[4:], func(s *scene) {
		topic := new(vat.Topic[uint32])
		s.offer(topic)
		s.subscribe(taking(time.Hour))
		publish(topic, countTo(20))
		topic.Close(nil)
		s.stopWebServer(5 * time.Second)
	})
}

// The values that a frozen page hasn't answered, or had no room for, are reported.
func TestStopReportsUnsentValues(t *testing.T) {
	inOneWayScenesAt(t, places[3:4], func(s *scene) {
		topic := new(vat.Topic[uint32])
		s.offer(topic)
		s.subscribe(taking(time.Hour))
		publish(topic, countTo(200))
		if err := s.host.Close(); !strings.Contains(fmt.Sprint(err), "200 values of topics were dropped") {
			s.Errorf("Close() = %v", err)
		}
	})
}

// narrowIf may put a membrane in front of x, at the subscribers' node. Its callbacks then have another route.
func narrowIf[C ref.Kind](s *scene, isNarrowed bool, x C) C {
	if isNarrowed {
		var err error
		x, _, err = vat.Narrow(s.Context(), s.from.Vat(), x)
		s.must(err)
	}
	return x
}
