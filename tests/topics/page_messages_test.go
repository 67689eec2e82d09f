package topics

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/game/gameapi"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/tests/campaign/campaignapi"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/web"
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

func liveBytes() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // for pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// A page gets a burst without answering any of it. So the burst doesn't wait for round trips, or for a callback that awaits a call
// on its sender. The unanswered messages hold neither goroutines nor their values.
func TestPageGetsBurstBeforeAnswering(t *testing.T) {
	forEachBurst(t, func(s *scene, b *burst, open func(*reader)) {
		var read atomic.Int64
		answer := make(chan struct{})
		r := &reader{onRead: func() { read.Add(1) }, before: func(context.Context, uint32) error { <-answer; return nil }}
		goroutines, bytes := runtime.NumGoroutine(), liveBytes()
		open(r)
		if n := read.Load(); n != int64(b.count) {
			s.Errorf("the page has read %d of %d values", n, b.count)
		}
		goroutines, bytes = runtime.NumGoroutine()-goroutines, liveBytes()-bytes
		if goroutines > 40 || bytes > 2<<20+b.size+b.count*4000 {
			s.Errorf("the page takes %d goroutines and %d bytes", goroutines, bytes)
		}
		close(answer)
		s.must(r.wait())
		time.Sleep(time.Second)
		s.wantValues(r, countTo(uint32(b.count)))
		s.wantDeadLetters(0)
	})
}

// The sender waits for a page that has stopped reading its connection.
func TestBlockedPageHoldsFewBytes(t *testing.T) {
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
		if more, n := runtime.NumGoroutine()-before, read.Load(); more > 20 || n != mailbox.DefaultCalls {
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

// Written messages don't count toward the limits between two nodes, so a frozen page can't use those up.
func TestWrittenMessagesLeaveRoomBetweenNodes(t *testing.T) {
	inOneWayScenesAt(t, places[:1], func(s *scene) {
		limit := func(cfg *vatwork.Config) { cfg.Limits.CallBytes = 2 << 20 }
		s.host, s.from = s.sim.Start("small-host", limit), s.sim.Start("small-front", limit)
		var read atomic.Int64
		b, r := &burst{count: 60, size: 100_000}, &reader{before: taking(time.Hour), onRead: func() { read.Add(1) }}
		s.must(vatwork.Publish(s.Context(), s.host, "match", gameapi.NewMatch(b)))
		s.openPage(r, vatwork.Find[gameapi.Match](s.from, "match"), "spectate", gameapi.RegisterSchema)
		time.Sleep(time.Second)
		if n := read.Load(); n != int64(b.count) {
			s.Errorf("the page has read %d of %d values", n, b.count)
		}
		s.wantDeadLetters(0)
	})
}

// A viewer is a burst for callbacks whose interface also has a streaming method.
type viewer struct{ campaignapi.DepotServer }

func (viewer) Echo(ctx context.Context, to campaignapi.Receiver, _ string, _ uint32, _ []byte) error {
	vat.Go(ctx)
	for range 40 {
		if err := to.Tell(vat.OneWay(ctx), "0"+strings.Repeat(" ", 32_000), 0); err != nil {
			return err
		}
	}
	return nil
}

// Callbacks with streaming methods have large mailboxes, but their one-way messages don't fill the outbox of a page that pauses.
func TestPausedPageKeepsConnection(t *testing.T) {
	inOneWayScenesAt(t, places[3:], func(s *scene) {
		thawed := make(chan struct{})
		r := &reader{onRead: func() { <-thawed }, more: 4, limits: web.Limits{UnreadBytes: 4 << 20}}
		s.must(vatwork.Publish(s.Context(), s.host, "views", campaignapi.NewDepot(viewer{})))
		s.openPage(r, vatwork.Find[campaignapi.Depot](s.from, "views"), "echo", campaignapi.RegisterSchema)
		time.Sleep(3 * time.Second)
		close(thawed)
		time.Sleep(time.Second)
		s.wantValues(r, make([]uint32, 5*40))
		s.wantDeadLetters(0)
	})
}

// A slowLine buffers what the server writes, and passes on 20 kB a second. Closing it discards the rest, as a TCP reset does.
type slowLine struct {
	net.Conn
	buffer chan []byte
}

func (s *scene) newSlowLine(c net.Conn) net.Conn {
	l := slowLine{c, make(chan []byte, 1000)}
	go func() {
		for {
			select {
			case b := <-l.buffer:
				if taking(time.Duration(len(b))*time.Second/20_000)(s.Context(), 0) == nil {
					_, _ = c.Write(b)
				}
			case <-s.Context().Done():
				return
			}
		}
	}()
	return l
}

func (l slowLine) Write(b []byte) (int, error) {
	for part := range slices.Chunk(bytes.Clone(b), 4000) {
		l.buffer <- part
	}
	return len(b), nil
}

// A stop waits until the messages that it has written have reached a page that makes progress. It waits neither for a page that
// has stopped reading, nor for the answers of one that has received everything.
func TestStopWaitsUntilPageHasReceived(t *testing.T) {
	for _, page := range []string{"slow line", "frozen", "slow answers"} {
		t.Run(page, func(t *testing.T) {
			inOneWayScenesAt(t, places[3:], func(s *scene) {
				b, r, most := &burst{count: 150, size: 1000}, &reader{line: s.newSlowLine}, 2*time.Second
				switch page {
				case "slow line":
					most = 9 * time.Second
				case "frozen":
					r.onRead = func() { _ = taking(time.Hour)(s.Context(), 0) }
				case "slow answers":
					r.line, r.before = nil, taking(500*time.Millisecond)
				}
				s.must(vatwork.Publish(s.Context(), s.host, "match", gameapi.NewMatch(b)))
				s.openPage(r, vatwork.Find[gameapi.Match](s.from, "match"), "spectate", gameapi.RegisterSchema)
				time.Sleep(500 * time.Millisecond)
				s.stopWebServer(most)
				if page == "slow line" {
					time.Sleep(time.Millisecond)
					s.wantValues(r, countTo(150))
				}
				s.wantDeadLetters(0)
			})
		})
	}
}
