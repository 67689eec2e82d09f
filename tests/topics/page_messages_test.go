package topics

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/game/gameapi"
	"github.com/vatwork/vatwork/internal/core/mailbox"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

// A burst is a method that sends its caller one-way messages of one size, without giving up its turn.
type burst struct {
	gameapi.MatchServer
	count, size int
	sent        atomic.Int64
}

func (b *burst) Spectate(ctx context.Context, to gameapi.Spectator) error {
	padding := strings.Repeat(" ", b.size)
	for i := range b.count {
		if err := to.See(vat.OneWay(ctx), fmt.Sprint(i)+padding); err != nil {
			return err
		}
		b.sent.Add(1)
	}
	return nil
}

// forEachBurst runs a scenario for bursts of small and large values that exceed the bytes of a page's mailbox. open starts the burst.
func forEachBurst(t *testing.T, scenario func(s *scene, b *burst, open func(*reader))) {
	for _, x := range []struct {
		count, size int
		isNarrowed  bool
	}{{600, 900, false}, {300, 8_000, true}, {100, 100_000, false}, {5, 2_000_000, false}} {
		t.Run(fmt.Sprint(x.size), func(t *testing.T) {
			inOneWayScenesAt(t, places[3:], func(s *scene) {
				b := &burst{count: x.count, size: x.size}
				s.must(vatwork.Publish(s.Context(), s.host, "match", gameapi.NewMatch(b)))
				match := narrowIf(s, x.isNarrowed, vatwork.Find[gameapi.Match](s.from, "match"))
				s.must(vatwork.Ready(s.Context(), vatwork.Find[gameapi.Match](s.from, "match")))
				scenario(s, b, func(r *reader) {
					s.openPage(r, match, "spectate", gameapi.RegisterSchema)
					time.Sleep(time.Second)
				})
			})
		})
	}
}

// pageWindow is how many one-way messages a page gets before it answers one.
const pageWindow = 128

// The rest of a burst waits at its sender. At the page, it would start so many handlers that their calls exceed its limits. In the
// callback's mailbox, it would block ordinary calls, and a slow page would fail the sender's stop.
func TestBurstWaitsAtSender(t *testing.T) {
	inOneWayScenesAt(t, places[3:], func(s *scene) {
		var read atomic.Int64
		b, answer := &burst{count: 1000, size: 100}, make(chan struct{})
		r := &reader{onRead: func() { read.Add(1) }, before: func(context.Context, uint32) error { <-answer; return nil }}
		s.must(vatwork.Publish(s.Context(), s.host, "match", gameapi.NewMatch(b)))
		s.openPage(r, vatwork.Find[gameapi.Match](s.from, "match"), "spectate", gameapi.RegisterSchema)
		time.Sleep(time.Second)
		if sent, n := b.sent.Load(), read.Load(); sent != pageWindow || n != pageWindow {
			s.Errorf("%d values were sent, and the page has read %d; want %d", sent, n, pageWindow)
		}
		close(answer)
		s.must(r.wait())
		time.Sleep(time.Second)
		s.wantValues(r, countTo(1000))
		s.wantDeadLetters(0)
	})
}

// The sender waits for a page that has stopped reading its connection.
func TestBlockedPageHoldsFewBytes(t *testing.T) {
	longtests.Extra(t)
	forEachBurst(t, func(s *scene, b *burst, open func(*reader)) {
		thawed := make(chan struct{})
		r := &reader{onRead: func() { <-thawed }}
		open(r)
		if n := int(b.sent.Load()); (n-2)*b.size > 300_000 {
			s.Errorf("%d values were sent", n)
		}
		close(thawed)
		s.must(r.wait())
		time.Sleep(time.Second)
		s.wantValues(r, countTo(uint32(b.count)))
	})
}

// The sender also waits for a page that reads its connection, but answers nothing, whether or not its object has streaming methods.
func TestFrozenPageHoldsFewMessages(t *testing.T) {
	inOneWayScenesAt(t, places[3:], func(s *scene) {
		topic, thawed, values := new(vat.Topic[uint32]), make(chan struct{}), countTo(mailbox.DefaultCalls+100)
		var read atomic.Int64
		freeze := func(context.Context, uint32) error { <-thawed; return nil }
		s.offer(topic)
		s.must(vatwork.Publish(s.Context(), s.host, "streams", api.NewReceiver(streamFeed{scene: s, topic: topic})))
		plain, streaming := s.subscribe(freeze), &reader{before: freeze, onRead: func() { read.Add(1) }}
		s.openPage(streaming, vatwork.Find[api.Receiver](s.from, "streams"), "subscribe", api.RegisterSchema)
		time.Sleep(time.Second)
		before := runtime.NumGoroutine()
		publish(topic, values)
		time.Sleep(time.Second)
		if more, n := runtime.NumGoroutine()-before, read.Load(); more > 2*pageWindow+20 || n != pageWindow {
			s.Errorf("the pages take %d goroutines, and one has read %d values", more, n)
		}
		close(thawed)
		topic.Close(nil)
		for _, r := range []*reader{plain, streaming} {
			s.must(r.wait())
			s.wantValues(r, values)
		}
	})
}

// A teller sends a burst to a callback whose interface has a streaming method, and which thus has a large mailbox.
type teller struct{ api.ReceiverServer }

func (teller) Subscribe(ctx context.Context, to api.Receiver) error {
	for value := range uint32(pageWindow + 50) {
		if err := to.Tell(vat.OneWay(ctx), value, api.Sender{}); err != nil {
			return err
		}
	}
	return nil
}

// The heartbeats of a page whose handlers are stuck don't hold up a stop.
func TestStopIgnoresHeartbeats(t *testing.T) {
	inOneWayScenesAt(t, places[3:4], func(s *scene) {
		r := &reader{before: taking(time.Hour)}
		s.openPage(r, api.NewReceiver(teller{}), "subscribe", api.RegisterSchema)
		go func() {
			for taking(300*time.Millisecond)(s.Context(), 0) == nil {
				r.ping()
			}
		}()
		time.Sleep(time.Second)
		began := time.Now()
		if err := s.host.Close(); !strings.Contains(fmt.Sprint(err), "50 ") || time.Since(began) > 3*time.Second {
			s.Errorf("Close() = %v after %v, want a quick report of 50 messages", err, time.Since(began))
		}
	})
}

// A sender's stop waits for a page's handlers, which may still call it.
func TestStopWaitsForHandlersOfFarPage(t *testing.T) {
	inOneWayScenesAt(t, places[4:], func(s *scene) {
		r := &reader{before: taking(3 * time.Second)}
		s.must(vatwork.Publish(s.Context(), s.host, "match", gameapi.NewMatch(&burst{count: 2, size: 10})))
		s.openPage(r, vatwork.Find[gameapi.Match](s.from, "match"), "spectate", gameapi.RegisterSchema)
		s.must(r.wait())
		s.must(s.host.Close())
		s.wantValues(r, countTo(2))
	})
}

// A web server's stop doesn't wait for a page's answers. Nor does it take the unanswered messages for delivered: the page may be offline.
func TestUnansweredMessagesAreDeadLetters(t *testing.T) {
	inOneWayScenesAt(t, places[3:], func(s *scene) {
		r := &reader{before: taking(time.Hour)}
		s.must(vatwork.Publish(s.Context(), s.host, "match", gameapi.NewMatch(&burst{count: 20, size: 10})))
		s.openPage(r, narrowIf(s, true, vatwork.Find[gameapi.Match](s.from, "match")), "spectate", gameapi.RegisterSchema)
		time.Sleep(time.Second)
		s.stopWebServer(time.Second)
		time.Sleep(time.Second)
		s.wantDeadLetters(20)
	})
}
