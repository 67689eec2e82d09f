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
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/examples/billing/jobapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// wantCutoff closes a node that has the default Grace. Only the goodbyes may take longer than that.
func (s stopTest) wantCutoff(n *vatwork.Node) {
	s.Helper()
	began := time.Now()
	if err := n.Close(); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) > 12*time.Second {
		s.Errorf("Close() = %v after %v, want a cutoff at the deadline", err, time.Since(began))
	}
}

// TestSlowShutdownMethods outlasts Policy.StopTimeout. The stop waits for Shutdown until its own deadline, and then reports it.
func TestSlowShutdownMethods(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	for name, start := range map[string]func(s stopTest, n *vatwork.Node, d time.Duration, save func()){
		"actor": func(s stopTest, n *vatwork.Node, d time.Duration, save func()) {
			x, err := vat.Spawn[jobapi.Job](n.Vat(), jobapi.JobMethods, func() jobapi.JobServer {
				return savingJob{new(job), func() { time.Sleep(d); save() }}
			})
			s.must(err)
			s.Cleanup(x.Release)
		},
		"behind a timer": func(s stopTest, n *vatwork.Node, d time.Duration, save func()) {
			x, err := vat.SpawnActor[jobapi.Job](n.Vat(), jobapi.JobMethods, func(_ context.Context, self vat.Actor) (jobapi.JobServer, error) {
				_, err := self.After(0, func(context.Context) { time.Sleep(d) })
				return savingJob{new(job), save}, err
			})
			s.must(err)
			s.Cleanup(x.Release)
			time.Sleep(time.Millisecond)
		},
		"durable": func(s stopTest, n *vatwork.Node, d time.Duration, save func()) {
			s.serveSavingJobs(n, job{}, func() { time.Sleep(d); save() })
			s.must(starting(n, "key", 0)(s.Context()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				var isSaved atomic.Bool
				slow := s.Start("slow")
				start(s, slow, 8*time.Second, func() { isSaved.Store(true) })
				if s.closeWithin(9*time.Second, slow); !isSaved.Load() {
					s.Error("Close has not waited for Shutdown")
				}
				stuck := s.Start("stuck")
				start(s, stuck, time.Minute, func() {})
				s.wantCutoff(stuck)
				time.Sleep(time.Minute)
			})
		})
	}
}

// TestHungDatabaseKeepsDeadline stops a node that can't give its shards back.
func TestHungDatabaseKeepsDeadline(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, x := s.Start("one"), new(saver)
		s.spawn(one, x)
		s.serveJobs(one, true, job{})
		s.must(starting(one, "key", 0)(s.Context()))
		s.BreakDatabase(nodetest.DatabaseHangs)
		if s.wantCutoff(one); !x.isSaved.Load() {
			s.Error("the actor had no time to save")
		}
		s.Heal()
	})
}

// TestAbortDuringStop aborts the vat while its node waits for a call.
func TestAbortDuringStop(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, front := s.Start("one"), s.Start("front")
		s.serve(one, "slow", 5*time.Second, nil)
		done := s.begin(s.found(front, "slow"))
		closed := s.begin(func(context.Context) error { return one.Close() })
		canceled, cancel := context.WithCancel(s.Context())
		cancel()
		began := time.Now()
		if _ = one.Vat().Shutdown(canceled); time.Since(began) > time.Second {
			s.Errorf("Shutdown has taken %v", time.Since(began))
		}
		if closeErr, callErr := <-closed, <-done; !errors.Is(closeErr, context.Canceled) || callErr == nil {
			s.Errorf("Close() = %v, and the call = %v; want both to fail", closeErr, callErr)
		}
	})
}

// TestConcurrentStops stops a node three times at once. Each caller waits for the work, and none takes the others for an abort.
func TestConcurrentStops(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, front := s.Start("one"), s.Start("front")
		var isDone atomic.Bool
		s.serve(one, "slow", 3*time.Second, func(context.Context) error { isDone.Store(true); return nil })
		done := s.begin(s.found(front, "slow"))
		var all sync.WaitGroup
		for i, stop := range []func() error{one.Close, one.Close, func() error { return one.Vat().Shutdown(s.Context()) }} {
			all.Go(func() {
				if err := stop(); err != nil || !isDone.Load() {
					s.Errorf("stop %d = %v, and the work is done = %v", i, err, isDone.Load())
				}
			})
			time.Sleep(300 * time.Millisecond)
		}
		all.Wait()
		s.must(<-done)
	})
}

// TestNegativeGrace doesn't wait for a stuck durable object, and still leaves its shard to the next node at once.
func TestNegativeGrace(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, front := s.Start("one", func(c *vatwork.Config) { c.Grace = -1 }), s.Start("front")
		s.serveJobs(one, true, job{work: func(context.Context) error { time.Sleep(time.Minute); return nil }})
		done := s.begin(starting(front, "key", 1))
		if s.closeWithin(time.Second/2, one); <-done == nil {
			s.Error("the stuck call has succeeded")
		}
		s.serveJobs(front, true, job{})
		ctx, cancel := context.WithTimeout(s.Context(), time.Second)
		defer cancel()
		s.must(starting(front, "key", 0)(ctx))
		time.Sleep(time.Minute)
	})
}

// closeInPartition sends five messages to a peer that is cut off, and returns the result of closing their sender.
func (s stopTest) closeInPartition(grace time.Duration, interceptors []vat.ClientInterceptor) error {
	one := s.Start("one", func(c *vatwork.Config) { c.Grace, c.ClientInterceptors = grace, interceptors })
	two := s.Start("two")
	s.must(vatwork.Publish(s.Context(), two, "log", s.spawnSink(two, func(context.Context) error { return nil })))
	log := vatwork.Find[ticker.Subscriber](one, "log")
	s.must(log.Update(s.Context(), 0))
	s.Partition("two")
	for range 5 {
		s.must(log.Update(vat.OneWay(s.Context()), 0))
	}
	return one.Close()
}

func TestUnacknowledgedMessagesCountOnce(t *testing.T) {
	withAndWithoutInterceptor(t, func(s stopTest, interceptors []vat.ClientInterceptor) {
		text := fmt.Sprint(s.closeInPartition(2*time.Second, interceptors))
		if !strings.Contains(text, "5 sent messages") || strings.Contains(text, "in flight") || strings.Contains(text, "lost") {
			s.Errorf("Close() = %s, want 5 messages and nothing else", text)
		}
	})
}

// TestMessagesToLostPeerAreReported gives the stop enough time to see the peer fail.
func TestMessagesToLostPeerAreReported(t *testing.T) {
	withAndWithoutInterceptor(t, func(s stopTest, interceptors []vat.ClientInterceptor) {
		if err := s.closeInPartition(time.Minute, interceptors); !strings.Contains(fmt.Sprint(err), "5 one-way messages may not have run") {
			s.Errorf("Close() = %v, want 5 lost messages", err)
		}
	})
}
