package stop_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// A stopTest is a simulation, so its clock is virtual.
type stopTest struct {
	*testing.T
	*nodetest.Simulation
}

func simulateStop(t *testing.T, f func(s stopTest)) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) { f(stopTest{t, sim}) })
}

// serve publishes a service whose calls run concurrently. Each works for d, and then continues with next unless that is nil.
func (s stopTest) serve(n *vatwork.Node, name string, d time.Duration, next func(context.Context) error) {
	s.Helper()
	g := greeting.GreeterFunc(func(ctx context.Context, _ string) (string, error) {
		vat.Go(ctx)
		select {
		case <-time.After(d):
		case <-ctx.Done():
			return "", ctx.Err()
		}
		if next == nil {
			return "", nil
		}
		return "", next(ctx)
	})
	defer g.Release()
	if err := vatwork.Publish(s.Context(), n, name, g); err != nil {
		s.Fatal(err)
	}
}

func calling(g greeting.Greeter) func(context.Context) error {
	return func(ctx context.Context) error { _, err := g.Greet(ctx, ""); return err }
}

// found returns a function that calls a reconnecting reference, which has a host.
func (s stopTest) found(at vatwork.Finder, name string) func(context.Context) error {
	s.Helper()
	g := vatwork.Find[greeting.Greeter](at, name)
	if err := vatwork.Ready(s.Context(), g); err != nil {
		s.Fatal(err)
	}
	return calling(g)
}

// plain returns a function that calls a plain reference.
func (s stopTest) plain(at vatwork.Finder, name string) func(context.Context) error {
	s.Helper()
	g, err := vatwork.Lookup[greeting.Greeter](s.Context(), at, name)
	if err != nil {
		s.Fatal(err)
	}
	return calling(g)
}

// lookingUp returns a function that looks a name up for each call.
func (s stopTest) lookingUp(at vatwork.Finder, name string) func(context.Context) error {
	return func(ctx context.Context) error {
		g, err := vatwork.Lookup[greeting.Greeter](ctx, at, name)
		if err != nil {
			return err
		}
		defer g.Release()
		return calling(g)(ctx)
	}
}

// begin starts a call, and gives it time to arrive.
func (s stopTest) begin(call func(context.Context) error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- call(s.Context()) }()
	time.Sleep(100 * time.Millisecond)
	return done
}

func (s stopTest) closeWithin(d time.Duration, c interface{ Close() error }) {
	s.Helper()
	began := time.Now()
	if err := c.Close(); err != nil || time.Since(began) > d {
		s.Errorf("Close() = %v after %v, want nil within %v", err, time.Since(began), d)
	}
}

// TestStopLetsWorkCallBack stops a node whose request goes through other nodes, and then calls a name that only the
// stopping node has.
func TestStopLetsWorkCallBack(t *testing.T) {
	for name, reference := range map[string]func(stopTest, vatwork.Finder, string) func(context.Context) error{
		"Find": stopTest.found, "plain": stopTest.plain, "Lookup": stopTest.lookingUp,
	} {
		for hops := range 3 {
			t.Run(fmt.Sprint(name, " after ", hops), func(t *testing.T) {
				if hops == 1 {
					longtests.Extra(t)
				}
				simulateStop(t, func(s stopTest) {
					one, front := s.Start("one"), s.Start("front")
					s.serve(one, "hop0", 0, nil)
					last := one
					for i := range hops {
						last = s.Start(fmt.Sprint("other", i))
						s.plain(last, "hop0") // opens a session
						s.serve(last, fmt.Sprint("hop", i+1), time.Second, reference(s, last, fmt.Sprint("hop", i)))
					}
					s.serve(one, "orders", time.Second, reference(s, one, fmt.Sprint("hop", hops)))
					done := s.begin(s.found(front, "orders"))
					s.closeWithin(4*time.Second, one)
					if err := <-done; err != nil {
						s.Errorf("the request = %v", err)
					}
				})
			})
		}
	}
}

// TestStopServesBusyObject lets a request call back the object that runs it.
func TestStopServesBusyObject(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, two := s.Start("one"), s.Start("two")
		var calls atomic.Int32
		billing := calling(vatwork.Find[greeting.Greeter](one, "billing"))
		s.serve(one, "orders", 0, func(ctx context.Context) error {
			if calls.Add(1) > 1 {
				return nil
			}
			return billing(ctx)
		})
		s.serve(two, "billing", 500*time.Millisecond, s.found(two, "orders"))
		time.Sleep(time.Second)
		done := s.begin(s.found(s.Start("front"), "orders"))
		s.closeWithin(3*time.Second, one)
		if err := <-done; err != nil {
			s.Errorf("the request = %v", err)
		}
	})
}

// TestStopRecallsPassesInTime calls a name while its host's stop is stuck. The calls move on before the grace period ends, so
// only the stuck call is cut off.
func TestStopRecallsPassesInTime(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		two := s.Start("two")
		s.serve(two, "stuck", time.Hour, nil)
		s.Deploy("one", func(_ context.Context, one *vatwork.Node) error {
			s.serve(one, "prices", 300*time.Millisecond, nil)
			return nil
		})
		price := s.found(two, "prices")
		s.begin(s.found(s.Node("one"), "stuck"))
		var calls sync.WaitGroup
		calls.Go(func() { s.Restart("one") })
		for range 150 {
			time.Sleep(100 * time.Millisecond)
			calls.Go(func() {
				if err := price(s.Context()); err != nil {
					s.Errorf("a call through Find = %v", err)
				}
			})
		}
		calls.Wait()
	})
}

// TestStopHasOneDeadline uses up the grace period with BeforeStop and with calls. The error counts the calls.
func TestStopHasOneDeadline(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, front := s.Start("one", func(c *vatwork.Config) { c.Grace = time.Minute }), s.Start("front")
		s.serve(one, "slow", time.Hour, nil)
		one.BeforeStop(func(context.Context) { time.Sleep(40 * time.Second) })
		for range 3 {
			s.begin(s.found(front, "slow"))
		}
		began := time.Now()
		ctx, cancel := context.WithCancel(s.Context())
		cancel()
		err := one.Run(ctx)
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "3 calls in flight") || one.Close() == nil {
			s.Errorf("Run() = %v, want 3 calls that were cut off, also from Close", err)
		}
		if took := time.Since(began); took < time.Minute || took > time.Minute+2*time.Second {
			s.Errorf("the stop took %v, want the grace period", took)
		}
	})
}

// TestStopDropsHungPeer stops a node while the holder of a reconnecting reference is cut off. It can't use up the time.
func TestStopDropsHungPeer(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one := s.Start("one", func(c *vatwork.Config) { c.Grace = time.Hour })
		s.serve(one, "service", 0, nil)
		holder := s.found(s.Dial("client"), "service")
		s.Partition("client")
		s.closeWithin(5*time.Second, one)
		runtime.KeepAlive(holder)
	})
}

// TestNotRun calls a stopping worker. The refusal has the code NotRun, but not after a method has passed it on.
func TestNotRun(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		worker, middle, front := s.Start("worker"), s.Start("middle"), s.Start("front")
		var ran atomic.Int32
		s.serve(worker, "job", 5*time.Second, func(context.Context) error { ran.Add(1); return nil })
		job := s.plain(middle, "job")
		s.serve(middle, "wrapped", 0, func(ctx context.Context) error { return fmt.Errorf("job: %w", job(ctx)) })
		s.serve(middle, "passed", 0, job)
		target, err := vatwork.Lookup[greeting.Greeter](s.Context(), middle, "job")
		if err != nil {
			s.Fatal(err)
		}
		s.serve(middle, "tail", 0, func(ctx context.Context) error { return greetInTail(ctx, target) })
		relayed, relay := vat.NewRelay[greeting.Greeter](middle.Vat())
		relay.Connect(vat.ToClient(middle.Vat(), target))
		refused := map[string]func(context.Context) error{"node": s.plain(front, "job"), "client": s.plain(s.Dial("client"), "job"), "relay": calling(relayed)}

		running := s.begin(job)
		closed := s.begin(func(context.Context) error { return worker.Close() })
		time.Sleep(time.Second)
		for name, call := range refused {
			if err := call(s.Context()); !errors.Is(err, vat.NotRun) || !exc.IsType(err, exc.Disconnected) {
				s.Errorf("%s: the call = %v, want disconnected and NotRun", name, err)
			}
		}
		local := greeting.GreeterFunc(func(ctx context.Context, _ string) (string, error) { return "", job(ctx) })
		if _, err := local.Greet(s.Context(), ""); err == nil || errors.Is(err, vat.NotRun) {
			s.Errorf("a local call = %v, want the refusal without NotRun", err)
		}
		for _, name := range []string{"wrapped", "passed", "tail"} {
			if err := s.plain(front, name)(s.Context()); errors.Is(err, vat.NotRun) || !strings.Contains(fmt.Sprint(err), "shutting down") {
				s.Errorf("%s: the call = %v, want the refusal without NotRun", name, err)
			}
		}
		if err := errors.Join(<-running, <-closed); err != nil || ran.Load() != 1 {
			s.Errorf("%d jobs ran, and the error is %v; want 1 and none", ran.Load(), err)
		}
		time.Sleep(time.Second)
		if err := refused["node"](s.Context()); !errors.Is(err, vat.NotRun) {
			s.Errorf("a call after the stop = %v, want NotRun", err)
		}
	})
}

// TestCloseDeliversQueuedMessage closes a node and a client whose message waits for a name to be published.
func TestCloseDeliversQueuedMessage(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		host := s.Start("host")
		node, client := s.Start("job"), s.Dial("client")
		var closed []<-chan error
		for from, closeIt := range map[vatwork.Finder]func() error{node: node.Close, client: client.Close} {
			if err := vatwork.Find[ticker.Subscriber](from, "log").Update(vat.OneWay(s.Context()), 0); err != nil {
				s.Fatal(err)
			}
			closed = append(closed, s.begin(func(context.Context) error { return closeIt() }))
		}
		time.Sleep(time.Second)
		var got atomic.Int32
		err := vatwork.Publish(s.Context(), host, "log", ticker.SubscriberFunc(func(context.Context, uint32) error { got.Add(1); return nil }))
		if err := errors.Join(err, <-closed[0], <-closed[1]); err != nil || got.Load() != 2 {
			s.Errorf("%d of 2 messages ran, and the error is %v", got.Load(), err)
		}
	})
}

// TestClientCloseDeliversMessages closes a client with one-way messages and an endless call in flight.
func TestClientCloseDeliversMessages(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		host := s.Start("host")
		var got atomic.Int32
		slow := ticker.SubscriberFunc(func(context.Context, uint32) error { time.Sleep(10 * time.Millisecond); got.Add(1); return nil })
		if err := vatwork.Publish(s.Context(), host, "log", slow); err != nil {
			s.Fatal(err)
		}
		s.serve(host, "endless", time.Hour, nil)
		client := s.Dial("client")
		endless := s.begin(s.found(client, "endless"))
		log := vatwork.Find[ticker.Subscriber](client, "log")
		if err := log.Update(s.Context(), 0); err != nil {
			s.Fatal(err)
		}
		for range 100 {
			if err := log.Update(vat.OneWay(s.Context()), 0); err != nil {
				s.Fatal(err)
			}
		}
		if s.closeWithin(2*time.Second, client); got.Load() != 101 {
			s.Errorf("%d of 101 messages ran", got.Load())
		}
		if err := <-endless; !errors.Is(err, vatwork.ErrClosed) {
			s.Errorf("the endless call = %v, want ErrClosed", err)
		}
	})
}

// A node that starts during the stop learns that the sender was a member.
func TestMessageReachesNodeThatStartsLater(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		s.Start("seed")
		job := s.Start("job")
		if err := vatwork.Find[ticker.Subscriber](job, "log").Update(vat.OneWay(s.Context()), 0); err != nil {
			s.Fatal(err)
		}
		closed := s.begin(func(context.Context) error { return job.Close() })
		time.Sleep(time.Second)
		var got atomic.Int32
		log := ticker.SubscriberFunc(func(context.Context, uint32) error { got.Add(1); return nil })
		if err := errors.Join(vatwork.Publish(s.Context(), s.Start("host"), "log", log), <-closed); err != nil || got.Load() != 1 {
			s.Errorf("%d messages arrived, and the error is %v", got.Load(), err)
		}
	})
}

// A reference leaves a standby that has a backlog. Later messages, which go to the active member, don't overtake it.
func TestMoveKeepsOrder(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		var ran, atActive atomic.Uint32
		publish := func(n *vatwork.Node, work time.Duration, role vatwork.PublishOption) {
			log := ticker.SubscriberFunc(func(_ context.Context, i uint32) error {
				if want := ran.Add(1); i != want {
					s.Errorf("message %d ran in place of %d", i, want)
				}
				if time.Sleep(work); work == 0 {
					atActive.Add(1)
				}
				return nil
			})
			if err := vatwork.Publish(s.Context(), n, "log", log, role); err != nil {
				s.Fatal(err)
			}
		}
		active := s.Start("active")
		publish(s.Start("standby"), 20*time.Millisecond, vatwork.AsStandby())
		log := vatwork.Find[ticker.Subscriber](s.Start("sender"), "log")
		for i := uint32(1); i <= 100; i++ {
			if err := log.Update(vat.OneWay(s.Context()), i); err != nil {
				s.Fatal(err)
			}
			if time.Sleep(5 * time.Millisecond); i == 20 {
				publish(active, 0, vatwork.InGroup())
			}
		}
		if time.Sleep(5 * time.Second); ran.Load() != 100 || atActive.Load() == 0 || atActive.Load() == 100 {
			s.Errorf("%d messages ran, %d of them at the active member", ran.Load(), atActive.Load())
		}
	})
}
