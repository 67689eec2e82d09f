package stop_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/examples/printing"
	"github.com/vatwork/vatwork/examples/stream/files"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

type sinkFunc func() error

func (f sinkFunc) Write(context.Context, files.Sink_write) error { return f() }

// streamTo publishes a streaming method at host, and returns a function with which caller calls it.
type streamTo func(s stopTest, caller, host *vatwork.Node, method func() error) func(context.Context, int) error

var generators = map[string]streamTo{
	"vatgen": func(s stopTest, caller, host *vatwork.Node, method func() error) func(context.Context, int) error {
		pages := printing.PagesFunc(func(context.Context, printing.Page) error { return method() })
		defer pages.Release()
		s.must(vatwork.Publish(s.Context(), host, "sink", pages))
		to, err := vatwork.Lookup[printing.Pages](s.Context(), caller, "sink")
		s.must(err)
		return func(ctx context.Context, _ int) error { return to.Add(ctx, printing.Page{}) }
	},
	"capnpc-go": func(s stopTest, caller, host *vatwork.Node, method func() error) func(context.Context, int) error {
		sink := files.Sink_ServerToClient(sinkFunc(method))
		defer sink.Release()
		s.must(vatwork.Publish(s.Context(), host, "sink", sink))
		to, err := vatwork.Lookup[files.Sink](s.Context(), caller, "sink")
		s.must(err)
		s.Cleanup(to.Release)
		return func(ctx context.Context, _ int) error { return to.Write(ctx, nil) }
	},
}

func (s stopTest) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

const streamItems = 20

// TestStreamOutlivesMethod returns from a method right after its streaming calls.
func TestStreamOutlivesMethod(t *testing.T) {
	longtests.Extra(t)
	for name, connect := range generators {
		t.Run(name, func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				one := s.Start("one")
				var ran atomic.Int32
				send := connect(s, one, s.Start("two"), func() error { time.Sleep(50 * time.Millisecond); ran.Add(1); return nil })
				s.serve(one, "sender", 0, func(ctx context.Context) (err error) {
					for i := range streamItems {
						err = errors.Join(err, send(ctx, i))
					}
					return err
				})
				s.must(s.plain(one, "sender")(s.Context()))
				if time.Sleep(time.Minute); ran.Load() != streamItems {
					s.Errorf("%d items ran, want %d", ran.Load(), streamItems)
				}
			})
		})
	}
}

// TestTopicAwaitsStream checks that Subscribe returns the outcome of streaming deliveries, and not of sending them.
func TestTopicAwaitsStream(t *testing.T) {
	for name, connect := range generators {
		for _, c := range []struct{ isClosed, fails bool }{{true, false}, {true, true}, {false, true}} {
			t.Run(fmt.Sprintf("%s %+v", name, c), func(t *testing.T) {
				simulateStop(t, func(s stopTest) {
					var ran atomic.Int32
					send := connect(s, s.Start("one"), s.Start("two"), func() error {
						if time.Sleep(50 * time.Millisecond); ran.Add(1) == 3 && c.fails {
							return errors.New("disk full")
						}
						return nil
					})
					topic := vat.Topic[int]{Keep: streamItems}
					for i := range streamItems {
						topic.Publish(i)
					}
					if c.isClosed {
						topic.Close(nil)
					}
					ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
					defer cancel()
					err := topic.Subscribe(ctx, send)
					if c.fails && !strings.Contains(fmt.Sprint(err), "disk full") || !c.fails && (err != nil || ran.Load() != streamItems) {
						s.Errorf("Subscribe() = %v after %d of %d values", err, ran.Load(), streamItems)
					}
				})
			})
		}
	}
}

// TestDroppedBacklogIsReported stops a publisher whose subscriber is 30 values behind.
func TestDroppedBacklogIsReported(t *testing.T) {
	for name, tt := range map[string]struct {
		each                       time.Duration
		isFound, isClosed, cancels bool
		want                       string
	}{
		"fast":           {each: 10 * time.Millisecond},
		"slow":           {each: 95 * time.Millisecond},
		"slow, found":    {each: 95 * time.Millisecond, isFound: true},
		"stalled":        {each: 3 * time.Second, want: "30 values"},
		"stalled, found": {each: 3 * time.Second, isFound: true, want: "30 values"},
		"closed":         {each: 1100 * time.Millisecond, isFound: true, isClosed: true},
		"canceled":       {each: 3 * time.Second, cancels: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				var topic vat.Topic[uint32]
				var got atomic.Int32
				one, two := s.Start("one", func(c *vatwork.Config) { c.Grace = time.Minute }), s.Start("two")
				s.must(vatwork.Publish(s.Context(), one, "ticker", ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) error {
					return topic.Subscribe(ctx, to.Update)
				})))
				feed, err := vatwork.Lookup[ticker.Ticker](s.Context(), two, "ticker")
				s.must(err)
				if tt.isFound {
					feed = vatwork.Find[ticker.Ticker](two, "ticker")
				}
				ctx, cancel := context.WithCancel(s.Context())
				defer cancel()
				sink := s.spawnSink(two, func(context.Context) error { time.Sleep(tt.each); got.Add(1); return nil })
				s.begin(func(context.Context) error { return feed.Subscribe(ctx, sink) })
				for range 30 {
					topic.Publish(1)
				}
				if tt.isClosed {
					topic.Close(nil)
				}
				if tt.cancels {
					cancel()
				}
				err = one.Close()
				if (err != nil) != (tt.want != "") || !strings.Contains(fmt.Sprint(err), tt.want) || err == nil && !tt.cancels && got.Load() != 30 {
					s.Errorf("Close() = %v with %d values delivered, want an error with %q", err, got.Load(), tt.want)
				}
			})
		})
	}
}

// TestOneWayBacklogIsDeliveredOrReported is like TestDroppedBacklogIsReported. The messages that were sent are accepted work.
func TestOneWayBacklogIsDeliveredOrReported(t *testing.T) {
	for name, tt := range map[string]struct {
		at                  string
		mailbox             int
		isClosed, isDropped bool
	}{
		"local, all sent":  {at: "one", mailbox: 1000},
		"remote, all sent": {at: "two", mailbox: 1000},
		"local, full":      {at: "one", mailbox: 8},
		"remote, full":     {at: "two", mailbox: 8},
		"local, stalled":   {at: "one", mailbox: 8, isDropped: true},
		"remote, stalled":  {at: "two", mailbox: 8, isDropped: true},
		"local, closed":    {at: "one", mailbox: 8, isClosed: true},
		"remote, closed":   {at: "two", mailbox: 8, isClosed: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				const values = 100
				var topic vat.Topic[uint32]
				var got atomic.Int32
				nodes := map[string]*vatwork.Node{"one": s.Start("one"), "two": s.Start("two")}
				s.must(vatwork.Publish(s.Context(), nodes["one"], "ticker", ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) error {
					return topic.SubscribeOneWay(ctx, to.Update)
				})))
				sink, err := vat.Spawn[ticker.Subscriber](nodes[tt.at].Vat(), ticker.SubscriberMethods, func() ticker.SubscriberServer {
					return funcActor(func(context.Context) error {
						if tt.isDropped && got.Load() == 0 {
							time.Sleep(3 * time.Second)
						}
						time.Sleep(45 * time.Millisecond)
						got.Add(1)
						return nil
					})
				}, vat.Admitting(actors.Admission{Calls: tt.mailbox}))
				s.must(err)
				defer sink.Release()
				feed, err := vatwork.Lookup[ticker.Ticker](s.Context(), nodes[tt.at], "ticker")
				s.must(err)
				s.begin(func(context.Context) error { return feed.Subscribe(s.Context(), sink) })
				for range values {
					topic.Publish(1)
				}
				if tt.isClosed {
					topic.Close(nil)
				}
				err = nodes["one"].Close()
				dropped := values - got.Load()
				if (err != nil) != tt.isDropped || (dropped > 0) != tt.isDropped || tt.isDropped && !strings.Contains(err.Error(), fmt.Sprint(dropped, " values")) {
					s.Errorf("Close() = %v with %d values undelivered", err, dropped)
				}
			})
		})
	}
}
