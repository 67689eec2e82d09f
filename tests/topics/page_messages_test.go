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
	"github.com/vatwork/vatwork/internal/mailbox"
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
