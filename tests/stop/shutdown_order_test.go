package stop_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/examples/billing/jobapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

// onShutdown spawns an actor whose Shutdown method calls f. The channel gets the result.
func (s stopTest) onShutdown(n *vatwork.Node, f call) <-chan error {
	done := make(chan error, 1)
	x, err := vat.Spawn[jobapi.Job](n.Vat(), jobapi.JobMethods, func() jobapi.JobServer {
		return savingJob{new(job), func() { done <- f(context.Background()) }}
	})
	s.must(err)
	s.Cleanup(x.Release)
	return done
}

func untilCanceled(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// TestShutdownsSaveWhileAllHostsStop lets an actor on each node save to objects on all nodes.
func TestShutdownsSaveWhileAllHostsStop(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		nodes := []*vatwork.Node{s.Start("one"), s.Start("two"), s.Start("three")}
		var saves []<-chan error
		for i, n := range nodes {
			s.serveJobs(n, true, job{})
			saves = append(saves, s.onShutdown(n, func(ctx context.Context) (err error) {
				time.Sleep(time.Duration(i) * 100 * time.Millisecond)
				for key := 0; key < 8 && err == nil; key++ {
					err = starting(n, fmt.Sprint(key), 0)(ctx)
				}
				return err
			}))
		}
		time.Sleep(5 * time.Second)
		var stops sync.WaitGroup
		for _, n := range nodes {
			stops.Go(func() { s.closeWithin(5*time.Second, n) })
		}
		stops.Wait()
		for _, done := range saves {
			s.must(<-done)
		}
	})
}

// TestSlowShutdownSaves has a Shutdown method that outlasts Policy.StopTimeout, but not Grace.
func TestSlowShutdownSaves(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one := s.Start("one", func(c *vatwork.Config) { c.Grace = time.Minute })
		s.serveJobs(one, true, job{})
		done := s.onShutdown(one, func(ctx context.Context) error {
			time.Sleep(20 * time.Second)
			return starting(one, "key", 0)(ctx)
		})
		s.closeWithin(22*time.Second, one)
		s.must(<-done)
	})
}

// TestCanceledMessageOfShutdownIsReported sends a message that is still running when the durable objects have to stop.
func TestCanceledMessageOfShutdownIsReported(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one := s.Start("one")
		s.serveJobs(one, true, job{work: func(ctx context.Context) error { <-ctx.Done(); return nil }})
		s.onShutdown(one, func(ctx context.Context) error { return starting(one, "key", 1)(vat.OneWay(ctx)) })
		s.wantCutoff(one)
	})
}

// TestShutdownSendsInReservedTime stops a node whose work ends just in time.
func TestShutdownSendsInReservedTime(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one := s.Start("one")
		s.serveJobs(one, true, job{work: func(ctx context.Context) error {
			time.Sleep(50 * time.Millisecond)
			return starting(one, "total", 0)(ctx)
		}})
		s.onShutdown(one, func(ctx context.Context) error {
			time.Sleep(300 * time.Millisecond)
			return starting(one, "key", 1)(vat.OneWay(ctx))
		})
		s.serve(one, "work", 8900*time.Millisecond, nil)
		s.begin(s.plain(one, "work"))
		s.must(one.Close())
	})
}

// TestCutOffObjectHasTimeForShutdown cuts off a durable object's method, with and without an actor that fails to stop.
func TestCutOffObjectHasTimeForShutdown(t *testing.T) {
	for actorTakes, objectTakes := range map[time.Duration]time.Duration{0: 800 * time.Millisecond, 2 * time.Second: 300 * time.Millisecond} {
		simulateStop(t, func(s stopTest) {
			one := s.Start("one")
			var hasShutDown atomic.Bool
			s.serveSavingJobs(one, job{work: untilCanceled}, func() { time.Sleep(objectTakes); hasShutDown.Store(true) })
			done := s.onShutdown(one, func(context.Context) error { time.Sleep(actorTakes); return nil })
			s.begin(starting(one, "key", 1))
			s.wantCutoff(one)
			if !hasShutDown.Load() {
				s.Errorf("a Shutdown of %v has not finished", objectTakes)
			}
			<-done
		})
	}
}

// TestGoroutineIsRefusedAfterActorsStop keeps sending to an actor of the stopping node, while that gives up its shards or
// runs another actor's Shutdown. Each message must either be refused or run. It sends none between the start of the stop and the
// end of the actor: a message that is accepted just as its receiver ends is a listed exception.
func TestGoroutineIsRefusedAfterActorsStop(t *testing.T) {
	longtests.Extra(t)
	for _, step := range []string{"shards", "Shutdown"} {
		t.Run(step, func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				ctx, one := s.Context(), s.Start("one")
				s.serveJobs(one, true, job{})
				s.serveJobs(s.Start("two"), true, job{})
				var pending atomic.Int32
				var life context.Context // of the sink
				sink := s.spawnSink(one, func(ctx context.Context) error {
					life = vat.ActorOf(ctx).Context()
					pending.Add(-1)
					return nil
				})
				pending.Add(1)
				s.must(sink.Update(ctx, 0))
				hasEnded := life.Done()
				s.must(vatwork.Publish(ctx, one, "sink", sink))
				target := func() ticker.Subscriber { return vatwork.Find[ticker.Subscriber](one, "sink") }
				if step == "Shutdown" {
					narrowed, _, err := vat.Narrow(ctx, one.Vat(), sink)
					s.must(err)
					target = func() ticker.Subscriber { return narrowed }
					s.onShutdown(one, func(context.Context) error { time.Sleep(100 * time.Millisecond); return nil })
				}
				time.Sleep(5 * time.Second)
				end := s.steadily(1, func(ctx context.Context, _ int) error {
					<-hasEnded
					time.Sleep(1013 * time.Microsecond)
					if target().Update(vat.OneWay(ctx), 0) == nil {
						pending.Add(1)
					}
					return nil
				})
				s.closeWithin(2*time.Second, one)
				end()
				if n := pending.Load(); n != 0 {
					s.Errorf("%d accepted messages have not run", n)
				}
			})
		})
	}
}

// TestStoppedActorsNameStaysRefused sends after the node has given up its names, while a published object's Shutdown runs.
func TestStoppedActorsNameStaysRefused(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		ctx, one := s.Context(), s.Start("one")
		s.serveJobs(one, false, job{})
		s.must(vatwork.Publish(ctx, one, "sink", s.spawnSink(one, func(context.Context) error { return nil })))
		isLate, sent := make(chan struct{}), make(chan error, 1)
		go func() {
			<-isLate
			sent <- vatwork.Find[ticker.Subscriber](one, "sink").Update(vat.OneWay(ctx), 0)
		}()
		last := greeting.NewGreeter(relative{func() {
			time.Sleep(100 * time.Millisecond)
			close(isLate)
			time.Sleep(100 * time.Millisecond)
		}})
		s.must(vatwork.Publish(ctx, one, "last", last))
		last.Release()
		s.closeWithin(2*time.Second, one)
		if err := <-sent; !errors.Is(err, vat.ErrClosed) {
			s.Errorf("the message returned %v, want ErrClosed", err)
		}
	})
}

// TestGoroutineSendsToOwnName has a Shutdown method wait for a goroutine, which sends on a reconnecting reference to a name of
// its own node. The message runs if the name has a host, or gets one. It is refused if the name still leads to a stopped actor.
func TestGoroutineSendsToOwnName(t *testing.T) {
	successors := map[string]time.Duration{"successor": 1500 * time.Millisecond, "late successor": 2500 * time.Millisecond} // The message is sent in between.
	for i, host := range []string{"stopped actor", "stopped member", "plain object", "successor", "late successor"} {
		for _, hasShards := range []bool{false, true} {
			if isStopped := strings.HasPrefix(host, "stopped"); host != "plain object" && isStopped != hasShards {
				continue // Only a node with shards keeps its names while its actors stop.
			}
			for k, isFresh := range []bool{false, true} {
				t.Run(fmt.Sprint(host, " shards=", hasShards, " fresh=", isFresh), func(t *testing.T) {
					longtests.Half(t, i, k)
					simulateStop(t, func(s stopTest) {
						ctx, one, two := s.Context(), s.Start("one"), s.Start("two")
						if hasShards {
							s.serveJobs(one, false, job{})
						}
						var hasRun atomic.Bool
						count := funcActor(func(context.Context) error { hasRun.Store(true); return nil })
						sink := ticker.NewSubscriber(count)
						if host != "plain object" {
							sink = s.spawnSink(one, count)
						}
						if host == "stopped member" {
							s.must(vatwork.Publish(ctx, one, "sink", sink, vatwork.InGroup()))
						} else {
							s.must(vatwork.Publish(ctx, one, "sink", sink))
						}
						if after, ok := successors[host]; ok {
							time.AfterFunc(after, func() { s.must(vatwork.Publish(ctx, two, "sink", s.spawnSink(two, count))) })
						}
						to, isLate, sent := vatwork.Find[ticker.Subscriber](one, "sink"), make(chan struct{}), make(chan error)
						go func() {
							if <-isLate; isFresh {
								to = vatwork.Find[ticker.Subscriber](one, "sink")
							}
							sent <- to.Update(vat.OneWay(ctx), 0)
						}()
						s.serve(one, "work", 2*time.Second, nil)
						s.begin(s.plain(one, "work")) // The successor publishes the name meanwhile.
						done := s.onShutdown(one, func(context.Context) error {
							time.Sleep(100 * time.Millisecond)
							close(isLate)
							return <-sent
						})
						s.closeWithin(3*time.Second+successors[host], one)
						err, hasHost := <-done, !strings.HasPrefix(host, "stopped")
						if hasRun.Load() != hasHost || errors.Is(err, vat.ErrClosed) == hasHost {
							s.Errorf("the message returned %v, and has run = %v", err, hasRun.Load())
						}
					})
				})
			}
		}
	}
}
