package api

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// A oneWayFeed offers a topic with SubscribeOneWay.
type oneWayFeed struct{ prices *vat.Topic[uint32] }

func (f oneWayFeed) Subscribe(ctx context.Context, s ticker.Subscriber) error {
	defer s.Release()
	return f.prices.SubscribeOneWay(ctx, s.Update)
}

// A display is an actor that records its values.
type display struct {
	ref    ticker.Subscriber
	before func(ctx context.Context, price uint32) error // may be nil
	wait   func() error                                  // for the end of its subscription

	mu  sync.Mutex
	got []uint32
}

func (d *display) Update(ctx context.Context, price uint32) error {
	if d.before != nil {
		if err := d.before(ctx, price); err != nil {
			return err
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.got = append(d.got, price)
	return nil
}

func (d *display) values() []uint32 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.got)
}

// A market has a topic at alice, and subscribers in one vat.
type market struct {
	*troupe
	prices vat.Topic[uint32]
	feed   ticker.Ticker
	site   *vat.Vat // of the subscribers
}

const displayMailbox = 8

// inMarkets runs f with local and with remote subscribers, and with an interceptor at the publisher.
func inMarkets(t *testing.T, f func(m *market)) {
	inMarketsAt(t, []string{"alice", "bob", "alice with an interceptor", "bob with an interceptor", "bob with a hook"}, f)
}

func inMarketsAt(t *testing.T, routes []string, f func(m *market)) {
	for _, route := range routes {
		t.Run(route, func(t *testing.T) {
			inWorld(t, func(w *world) {
				at, _, isIntercepted := strings.Cut(route, " ")
				if strings.HasSuffix(route, "hook") {
					w.start("alice", func(c *vat.Config, _ *transport.Config) {
						c.CallHooks = []vat.CallHook{func(ctx context.Context, _ vat.ClientCall) (context.Context, func(error)) { return ctx, nil }}
					})
				} else if isIntercepted {
					w.start("alice", withInterceptor(callNext))
				} else {
					w.start("alice")
				}
				m := &market{troupe: w.troupe("alice"), site: w.at(at).Vat}
				own, _ := vat.Spawn[ticker.Ticker](m.vat, ticker.TickerMethods, func() ticker.TickerServer { return oneWayFeed{&m.prices} })
				defer own.Release()
				m.feed = ticker.Ticker(m.from(at, greeting.Greeter(own)))
				f(m)
				time.Sleep(time.Minute)
			}, "bob")
		})
	}
}

func (m *market) subscribe(ctx context.Context, before func(context.Context, uint32) error) *display {
	d := &display{before: before}
	d.ref, _ = vat.Spawn[ticker.Subscriber](m.site, ticker.SubscriberMethods, func() ticker.SubscriberServer { return d },
		vat.Admitting(actors.Admission{Calls: displayMailbox}))
	m.Cleanup(d.ref.Release)
	d.wait = vat.Start(ctx, func(ctx context.Context) error { return m.feed.Subscribe(ctx, d.ref) })
	time.Sleep(50 * time.Millisecond)
	return d
}

// want waits for the end of d's subscription. It must have its values by then.
func (m *market) want(who string, d *display, values []uint32, wantErr error) {
	m.Helper()
	wantFollowed(m.T, who, func() ([]uint32, error) { err := d.wait(); return d.values(), err }, values, wantErr)
}

// followOneWay subscribes on a goroutine that belongs to no method.
func followOneWay[T any](ctx context.Context, topic *vat.Topic[T], deliver func(context.Context, T) error) (wait func() error) {
	ended := make(chan error, 1)
	go func() { ended <- topic.SubscribeOneWay(ctx, deliver) }()
	synctest.Wait()
	return func() error { return <-ended }
}

func taking(d time.Duration) func(context.Context, uint32) error {
	return func(context.Context, uint32) error { time.Sleep(d); return nil }
}

func stuckUntil(over <-chan struct{}) func(context.Context, uint32) error {
	return func(context.Context, uint32) error { <-over; return nil }
}

// The subscription returns the reason of Close only when its messages have run, even if all fit into the mailbox.
func TestOneWayTopicKeepsAndCloses(t *testing.T) {
	inMarkets(t, func(m *market) {
		m.prices.Keep = 100 // more than a mailbox
		values := countTo(300)
		first := m.subscribe(m.Context(), taking(time.Millisecond))
		publish(&m.prices, values[:200])
		late := m.subscribe(m.Context(), taking(5*time.Millisecond))
		publish(&m.prices, values[200:])
		m.prices.Close(gameOver)
		m.want("the first subscriber", first, values, gameOver)
		m.want("the late subscriber", late, values[100:], gameOver)
		m.want("the subscriber after the end", m.subscribe(m.Context(), taking(5*time.Millisecond)), values[200:], gameOver)
	})
}

// Beside subscribers that are stuck, a bystander gets each value before the next one. One of them recovers within the backlog.
func TestOneWayTopicSetsSlowSubscribersAside(t *testing.T) {
	inMarkets(t, func(m *market) {
		m.prices.Backlog = 100
		recovers, never := make(chan struct{}), make(chan struct{})
		var stuck []*display
		for range 5 {
			stuck = append(stuck, m.subscribe(m.Context(), stuckUntil(never)))
		}
		bystander, paused := m.subscribe(m.Context(), nil), m.subscribe(m.Context(), stuckUntil(recovers))
		values := countTo(400)
		for i, value := range values {
			if i == 100 {
				close(recovers)
			}
			m.prices.Publish(value)
			time.Sleep(50 * time.Millisecond) // for a batch to leave, and for a reader to get past a method that blocks
			if synctest.Wait(); len(bystander.values()) != i+1 {
				m.Fatalf("the bystander has %d of %d values", len(bystander.values()), i+1)
			}
		}
		m.prices.Close(nil)
		m.want("the bystander", bystander, values, nil)
		m.want("the paused subscriber", paused, values, nil)
		for _, d := range stuck {
			m.want("a stuck subscriber", d, nil, vat.ErrSlowSubscriber)
		}
		close(never)
		time.Sleep(time.Second)
		if got := stuck[0].values(); len(got) < displayMailbox || !slices.Equal(got, values[:len(got)]) {
			m.Errorf("the values that were already sent to a stuck subscriber are %v", got)
		}
	})
}

// By default, only a subscriber that takes nothing is dropped after a burst.
func TestOneWayTopicBurst(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	inMarketsAt(t, []string{"alice", "bob"}, func(m *market) {
		never := make(chan struct{})
		defer close(never)
		steady, stalled := m.subscribe(m.Context(), taking(100*time.Millisecond)), m.subscribe(m.Context(), stuckUntil(never))
		values := countTo(1230)
		publish(&m.prices, values[:1200])
		for _, value := range values[1200:] {
			time.Sleep(time.Second)
			m.prices.Publish(value)
		}
		m.prices.Close(nil)
		m.want("the steady subscriber", steady, values, nil)
		m.want("the stalled subscriber", stalled, nil, vat.ErrSlowSubscriber)
	})
}

// One failed message ends the subscription, without waiting for another value.
func TestOneWayTopicEndsWithItsSubscriber(t *testing.T) {
	inMarkets(t, func(m *market) {
		never := make(chan struct{})
		defer close(never)
		stopped, bystander := m.subscribe(m.Context(), nil), m.subscribe(m.Context(), nil)
		failing := m.subscribe(m.Context(), func(_ context.Context, price uint32) error {
			if price == 49 { // in a series or batch
				return gameOver
			}
			return nil
		})
		abandoned := m.subscribe(m.Context(), func(ctx context.Context, price uint32) error {
			if price == 49 {
				<-never
			}
			return nil
		})
		publish(&m.prices, countTo(49))
		time.Sleep(time.Second)
		_ = vat.Stop(m.Context(), m.site, stopped.ref, gameOver)
		m.prices.Publish(49)
		time.Sleep(time.Second)
		m.want("the failing subscriber", failing, countTo(49), gameOver)
		m.want("the stopped subscriber", stopped, countTo(49), gameOver)
		if n := m.vat.DeadLetters(); n != 2 {
			m.Errorf("%d dead letters, want 2", n)
		}
		_ = vat.Stop(m.Context(), m.site, abandoned.ref, gameOver)
		m.want("the subscriber that was stopped in its last message", abandoned, countTo(49), gameOver)
		if n := m.prices.Subscribers(); n != 1 {
			m.Errorf("%d subscribers are left", n)
		}
		m.prices.Close(nil)
		m.want("the bystander", bystander, countTo(50), nil)
	})
}

func TestOneWayTopicIsCanceled(t *testing.T) {
	inMarkets(t, func(m *market) {
		never := make(chan struct{})
		defer close(never)
		ctx, cancel := context.WithCancel(m.Context())
		idle, stuck := m.subscribe(ctx, nil), m.subscribe(ctx, stuckUntil(never))
		publish(&m.prices, countTo(200))
		time.Sleep(time.Second)
		cancel()
		m.want("the idle subscriber", idle, countTo(200), context.Canceled)
		m.want("the stuck subscriber", stuck, nil, context.Canceled)
		time.Sleep(2 * time.Second)
		if m.prices.Publish(200); m.prices.Subscribers() != 0 {
			m.Errorf("%d subscribers are left", m.prices.Subscribers())
		}
	})
}

// The subscription is no call of the peer, so only its messages show that the peer is gone.
func TestOneWayTopicLosesItsPeer(t *testing.T) {
	onStage(t, func(tr *troupe) {
		var prices vat.Topic[uint32]
		x := ticker.Subscriber(tr.troupe("bob").from("alice", tr.troupe("bob").mustSpawn(role{name: "x"})))
		wait := followOneWay(tr.Context(), &prices, x.Update)
		tr.at("bob").close()
		tr.at("bob").closed = true
		prices.Publish(1)
		if err := wait(); !exc.IsType(err, exc.Disconnected) {
			t.Errorf("the subscription has ended with %v", err)
		}
	})
}

// Large values take no part in series and batches. Stuck subscribers fill the connection with them, but not the bystander's share.
func TestOneWayTopicWithLargeValues(t *testing.T) {
	for _, at := range []string{"alice", "bob"} {
		inWorld(t, func(w *world) {
			limits := withLimits(vat.Limits{CallBytes: 4 << 20})
			w.start("alice", limits)
			w.start("bob", limits)
			chunks, never := &vat.Topic[[]byte]{Backlog: 50}, make(chan struct{})
			defer time.Sleep(time.Minute)
			defer close(never)
			subscribe := func(write func(context.Context, []byte) error) func() error {
				tr := w.troupe(at)
				own, _ := vat.Spawn[files.Sink](tr.vat, files.SinkMethods, func() files.SinkServer { return chunkWriter(write) },
					vat.Admitting(actors.Admission{Calls: 20}))
				w.Cleanup(own.Release)
				x := files.Sink(tr.from("alice", greeting.Greeter(own)))
				return followOneWay(w.Context(), chunks, x.Write)
			}
			var stuck []func() error
			for range 10 {
				stuck = append(stuck, subscribe(func(context.Context, []byte) error { <-never; return nil }))
			}
			var got atomic.Int32
			bystander := subscribe(func(context.Context, []byte) error { got.Add(1); return nil })
			for i := range int32(120) {
				chunks.Publish(make([]byte, 16<<10))
				if time.Sleep(50 * time.Millisecond); got.Load() != i+1 {
					t.Fatalf("at %s, the bystander has %d of %d values", at, got.Load(), i+1)
				}
			}
			chunks.Close(nil)
			if err := bystander(); err != nil {
				t.Error(err)
			}
			for _, wait := range stuck {
				if err := wait(); !errors.Is(err, vat.ErrSlowSubscriber) {
					t.Errorf("at %s, a stuck subscription has ended with %v", at, err)
				}
			}
		})
	}
}

// Outside of a bubble, subscribers share goroutines. Each value must pass those whose deliver blocks, and those that are full.
func TestOneWayTopicSharesGoroutines(t *testing.T) {
	const values = 300
	v, _ := vat.New(vat.Config{})
	defer kernel.Of(v).Abort()
	prices, free, arrived := &vat.Topic[uint32]{Keep: values}, make(chan struct{}), make(chan struct{})
	var all sync.WaitGroup
	for i := range 60 {
		d := &display{before: stuckUntil(free)}
		x, _ := vat.Spawn[ticker.Subscriber](v, ticker.SubscriberMethods, func() ticker.SubscriberServer { return d },
			vat.Admitting(actors.Admission{Calls: displayMailbox}))
		deliver := x.Update
		switch i % 3 {
		case 0:
			d.before = func(context.Context, uint32) error { arrived <- struct{}{}; return nil }
		case 1:
			deliver = d.Update
		}
		all.Go(func() {
			defer x.Release()
			if err := prices.SubscribeOneWay(t.Context(), deliver); err != nil || !slices.Equal(d.values(), countTo(values)) {
				t.Errorf("subscriber %d has %d values, and the error %v", i, len(d.values()), err)
			}
		})
	}
	for _, value := range countTo(values) {
		prices.Publish(value)
		for range 20 {
			<-arrived
		}
	}
	prices.Close(nil)
	close(free)
	all.Wait()
}

// What deliver does wrong reaches the caller of SubscribeOneWay, as if that had called it.
func TestOneWayTopicWithFaultyDeliver(t *testing.T) {
	onStage(t, func(tr *troupe) {
		prices, x := &vat.Topic[uint32]{Keep: 1}, tr.mustSpawn(role{name: "x"})
		prices.Publish(1)
		for want, deliver := range map[string]func(context.Context, uint32) error{
			"returned game over": func(context.Context, uint32) error { return gameOver },
			"has results":        func(ctx context.Context, _ uint32) error { _, err := x.Greet(ctx, ""); return err },
			"panicked boom":      func(context.Context, uint32) error { panic("boom") },
			"panicked <nil>":     func(context.Context, uint32) error { runtime.Goexit(); return nil },
		} {
			var got string
			feed := ticker.TickerFunc(func(ctx context.Context, _ ticker.Subscriber) error {
				defer func() {
					if got == "" {
						got = fmt.Sprint("panicked ", recover())
					}
				}()
				got = fmt.Sprint("returned ", prices.SubscribeOneWay(ctx, deliver))
				return nil
			})
			vat.ToClient(tr.vat, feed).Release()
			_ = feed.Subscribe(tr.Context(), ticker.Subscriber{})
			if feed.Release(); !strings.Contains(got, want) || prices.Subscribers() != 0 {
				t.Errorf("SubscribeOneWay has %s, want %q", got, want)
			}
		}
	})
}

// A method waits for a subscription without calling Go. Its messages are for the same actor, or for one that calls it.
func TestOneWayTopicSubscribingOneselfIsADeadlock(t *testing.T) {
	inMarkets(t, func(m *market) {
		m.prices.Keep = 1
		m.prices.Publish(1)
		for _, isIndirect := range []bool{false, true} {
			x, _ := vat.Spawn[greeting.Greeter](m.site, func(all []ref.Method, s selfSubscriber) []ref.Method {
				return greeting.GreeterMethods(ticker.SubscriberMethods(all, s), s)
			}, func() selfSubscriber {
				return selfSubscriber{func(ctx context.Context) error {
					self := vat.Self[ticker.Subscriber](ctx)
					defer self.Release()
					if isIndirect {
						other := ticker.SubscriberFunc(self.Update)
						defer other.Release()
						return m.feed.Subscribe(ctx, other)
					}
					return m.feed.Subscribe(ctx, self)
				}}
			})
			began := time.Now()
			if err := greetBriefly(m.Context(), x); !errors.Is(err, vat.Deadlock) || time.Since(began) > 2*time.Second {
				m.Errorf("indirect %v: the call ends after %v with %v, want a deadlock", isIndirect, time.Since(began), err)
			}
			x.Release()
		}
	})
}
