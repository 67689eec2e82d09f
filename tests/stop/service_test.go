package stop_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/billing/jobapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// A savingJob is a job with a Shutdown method.
type savingJob struct {
	*job
	shutdown func()
}

func (j savingJob) Shutdown() { j.shutdown() }

func (s stopTest) serveSavingJobs(n *vatwork.Node, like job, shutdown func()) *saved.Service {
	s.Helper()
	kind := saved.KindOf("job", jobapi.JobMethods, func(_ context.Context, status jobapi.Status) (jobapi.JobServer, error) {
		return savingJob{&job{status, like.work, like.wake}, shutdown}, nil
	})
	service, err := saved.Serve(s.Context(), n, saved.ServeOptions{Shared: s.Database(n)}, kind)
	s.must(err)
	return service
}

// withAndWithoutSuccessor runs f twice. Once node one hosts the objects, f calls offer, which makes front a host in one run.
func withAndWithoutSuccessor(t *testing.T, f func(s stopTest, one, front *vatwork.Node, offer func())) {
	for _, hasSuccessor := range []bool{false, true} {
		t.Run(fmt.Sprint("successor=", hasSuccessor), func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				front := s.Start("front")
				f(s, s.Start("one"), front, func() {
					if hasSuccessor {
						s.serveJobs(front, true, job{})
					}
				})
			})
		})
	}
}

func TestDurableMethodClosesItsNode(t *testing.T) {
	withAndWithoutSuccessor(t, func(s stopTest, one, front *vatwork.Node, offer func()) {
		closed := make(chan struct{})
		s.serveJobs(one, true, job{work: func(context.Context) error {
			defer close(closed)
			offer()
			s.closeWithin(time.Second, one)
			return nil
		}})
		s.begin(starting(front, "key", 1))
		<-closed
	})
}

// TestDurableSourcesDontProlongStop stops a node whose durable object never comes to rest.
func TestDurableSourcesDontProlongStop(t *testing.T) {
	for name, work := range map[string]call{
		"self": func(ctx context.Context) error {
			time.Sleep(50 * time.Millisecond)
			_ = vat.Self[jobapi.Job](ctx).Start(vat.OneWay(vat.ActorOf(ctx).Context()), 1, 0)
			return nil
		},
		"endless timer": func(ctx context.Context) error {
			_, err := vat.ActorOf(ctx).After(0, func(ctx context.Context) { <-vat.GoUntilShutdown(ctx).Done() })
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withAndWithoutSuccessor(t, func(s stopTest, one, front *vatwork.Node, offer func()) {
				s.serveJobs(one, true, job{work: work})
				s.must(<-s.begin(starting(front, "key", 1)))
				offer()
				s.closeWithin(3*time.Second, one)
			})
		})
	}
}

// TestDurableShutdownCallsActor shows that actors outlast durable objects.
func TestDurableShutdownCallsActor(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, logged := s.Start("one"), make(chan error, 1)
		log := calling(s.spawnFunc(one, func(context.Context) error { return nil }))
		s.serveSavingJobs(one, job{}, func() { time.Sleep(100 * time.Millisecond); logged <- log(context.Background()) })
		s.must(starting(one, "key", 0)(s.Context()))
		s.closeWithin(time.Second, one)
		s.must(<-logged)
	})
}

// TestServiceClosesDuringStop closes the service while one of its methods waits for a callback through another node.
func TestServiceClosesDuringStop(t *testing.T) {
	longtests.Extra(t)
	for name, delay := range map[string]time.Duration{"BeforeStop": 0, "later": time.Second} {
		t.Run(name, func(t *testing.T) {
			withAndWithoutSuccessor(t, func(s stopTest, one, front *vatwork.Node, offer func()) {
				s.serve(front, "checker", 0, starting(front, "customer", 0))
				check := s.found(one, "checker")
				service := s.serveSavingJobs(one, job{work: func(ctx context.Context) error { time.Sleep(7 * time.Second); return check(ctx) }}, func() {})
				done, closed := s.begin(starting(front, "order", 1)), make(chan error, 1)
				offer()
				if delay == 0 {
					one.BeforeStop(func(context.Context) { closed <- service.Close() })
				} else {
					time.AfterFunc(delay, func() { closed <- service.Close() })
				}
				s.closeWithin(8*time.Second, one)
				s.must(<-done)
				s.must(<-closed)
			})
		})
	}
}

// TestSuccessorStartsDuringStop starts the next host while the only one is still busy. It gets new calls before the stop ends.
func TestSuccessorStartsDuringStop(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, front := s.Start("one"), s.Start("front")
		s.serve(front, "checker", 100*time.Millisecond, starting(front, "customer", 0))
		s.serveJobs(one, true, job{work: s.found(one, "checker")})
		s.serve(one, "orders", 5*time.Second, starting(one, "0", 1))
		end := s.steadily(4, func(ctx context.Context, i int) error { return starting(front, fmt.Sprint(i), 1)(ctx) })
		order := s.found(front, "orders")
		done := s.begin(order)
		closed := s.begin(func(context.Context) error { return one.Close() })
		time.Sleep(time.Second)
		two := s.Start("two")
		s.serveJobs(two, true, job{work: s.found(two, "checker")})
		s.serve(two, "orders", 0, starting(two, "new", 1))
		if err := order(s.Context()); err != nil || len(closed) > 0 {
			s.Errorf("a new order = %v, and the stop has ended = %v", err, len(closed) > 0)
		}
		s.must(<-done)
		s.must(<-closed)
		end()
	})
}

// TestServiceCloseWaitsForGrace closes the service before its node, as a deferred Close does.
func TestServiceCloseWaitsForGrace(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	withAndWithoutSuccessor(t, func(s stopTest, _, front *vatwork.Node, offer func()) {
		patient := s.Start("patient", func(c *vatwork.Config) { c.Grace = time.Minute })
		service := s.serveSavingJobs(patient, job{work: func(context.Context) error { time.Sleep(50 * time.Second); return nil }}, func() {})
		done := s.begin(starting(front, "key", 1))
		offer()
		s.closeWithin(53*time.Second, service)
		s.must(<-done)
	})
}

// TestStopAwaitsCanceledCallOfPublishedObject checks that Close waits for a method that is still running after its call timed out.
func TestStopAwaitsCanceledCallOfPublishedObject(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		var hasRolledBack, hasShutDown atomic.Bool
		work := func(ctx context.Context) error {
			<-ctx.Done()
			time.Sleep(3 * time.Second)
			hasRolledBack.Store(true)
			return ctx.Err()
		}
		host, caller := s.Start("host"), s.Start("caller")
		x := jobapi.NewJob(savingJob{&job{work: work}, func() { hasShutDown.Store(true) }})
		s.must(vatwork.Publish(s.Context(), host, "job", x))
		x.Release()
		remote, err := vatwork.Lookup[jobapi.Job](s.Context(), caller, "job")
		s.must(err)
		defer remote.Release()
		ctx, cancel := context.WithTimeout(s.Context(), time.Second)
		defer cancel()
		if err := remote.Start(ctx, 1, 0); err == nil {
			s.Fatal("the call has succeeded")
		}
		time.Sleep(100 * time.Millisecond)
		if err := host.Close(); err != nil || !hasRolledBack.Load() || !hasShutDown.Load() {
			s.Errorf("Close() = %v; the method has returned: %v; Shutdown has run: %v", err, hasRolledBack.Load(), hasShutDown.Load())
		}
	})
}
