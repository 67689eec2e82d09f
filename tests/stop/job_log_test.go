package stop_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

// A loggedJob takes a second for each step, and publishes it.
type loggedJob struct {
	log   vat.Topic[uint32]
	steps atomic.Uint32
}

const jobSteps = 8

func (j *loggedJob) work(ctx context.Context) error {
	for range jobSteps {
		if !clock.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
		j.log.Publish(j.steps.Add(1))
	}
	return nil
}

// Subscribe runs the job, while a goroutine sends its log.
func (j *loggedJob) Subscribe(ctx context.Context, to ticker.Subscriber) error {
	vat.Go(ctx)
	go j.log.Subscribe(ctx, to.Update)
	return j.work(ctx)
}

func ignoringValues() ticker.Subscriber {
	return ticker.SubscriberFunc(func(context.Context, uint32) error { return nil })
}

func proxying(is bool) func(*vatwork.Config) { return func(c *vatwork.Config) { c.ProxyCalls = is } }

// TestStopFinishesJobWithLog stops the node between two clients three seconds before the end of a job that has subscriptions.
func TestStopFinishesJobWithLog(t *testing.T) {
	type method = func(j *loggedJob, ctx context.Context, to ticker.Subscriber) error
	for i, tt := range []struct {
		name string
		run  method
	}{
		{"goroutine", (*loggedJob).Subscribe},
		{"two logs", func(j *loggedJob, ctx context.Context, to ticker.Subscriber) error {
			go j.log.SubscribeOneWay(ctx, to.Update)
			go j.log.SubscribeLatest(ctx, to.Update)
			return j.work(ctx)
		}},
		{"job in the goroutine", func(j *loggedJob, ctx context.Context, to ticker.Subscriber) error {
			logging, cancel := context.WithCancel(ctx)
			worked := make(chan error, 1)
			go func() { worked <- j.work(ctx); cancel() }()
			_ = j.log.Subscribe(logging, to.Update)
			return <-worked
		}},
		{"log that subscribes again", func(j *loggedJob, ctx context.Context, to ticker.Subscriber) error {
			go func() {
				for clock.Sleep(ctx, 100*time.Millisecond) {
					_ = j.log.Subscribe(ctx, to.Update)
				}
			}()
			return j.work(ctx)
		}},
		{"last callback", func(j *loggedJob, ctx context.Context, to ticker.Subscriber) error {
			return errors.Join(j.Subscribe(ctx, to), to.Update(context.Background(), 0))
		}},
		{"tail call", func(j *loggedJob, ctx context.Context, to ticker.Subscriber) error {
			return ticker.NewTicker(j).Subscribe(vat.Tail(ctx), to)
		}},
	} {
		for k, isProxied := range []bool{false, true} {
			t.Run(fmt.Sprint(tt.name, "/proxied=", isProxied), func(t *testing.T) {
				longtests.Half(t, i, k)
				simulateStop(t, func(s stopTest) {
					j := new(loggedJob)
					job := s.betweenClients(ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) error { return tt.run(j, ctx, to) }), proxying(isProxied))
					ended := s.begin(func(ctx context.Context) error { return job.Subscribe(ctx, ignoringValues()) })
					time.Sleep(5500 * time.Millisecond)
					s.closeWithin(4*time.Second, s.Node("gateway"))
					if err := <-ended; err != nil || j.steps.Load() != jobSteps {
						s.Errorf("the job has returned %v after %d of %d steps", err, j.steps.Load(), jobSteps)
					}
				})
			})
		}
	}
}

// TestStopReportsJobWithLog gives the stop less time than the job needs.
func TestStopReportsJobWithLog(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		job := s.betweenClients(ticker.NewTicker(new(loggedJob)), func(c *vatwork.Config) { c.Grace = 2 * time.Second })
		ended := s.begin(func(ctx context.Context) error { return job.Subscribe(ctx, ignoringValues()) })
		time.Sleep(3 * time.Second)
		if closed, err := s.Node("gateway").Close(), <-ended; !errors.Is(closed, context.DeadlineExceeded) || err == nil {
			s.Errorf("Close() = %v, and the job has returned %v, want errors from both", closed, err)
		}
	})
}

// TestStopFinishesPagesJobWithLog has a page call such a job at another node.
func TestStopFinishesPagesJobWithLog(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		host, front, j := s.Start("host"), s.Start("front"), new(loggedJob)
		s.must(vatwork.Publish(s.Context(), host, "job", ticker.NewTicker(j)))
		p := s.openPage(front, vatwork.Find[ticker.Ticker](front, "job"), 1)
		time.Sleep(3 * time.Second)
		s.closeWithin(5*time.Second, front)
		s.wantSeen(p, `["resolve",1,`)
		if n := j.steps.Load(); n != jobSteps {
			s.Errorf("the job has done %d of %d steps", n, jobSteps)
		}
	})
}

// TestStopCancelsLongLivedMethodWithLog has a method ask to be canceled, although only after its goroutine has subscribed.
func TestStopCancelsLongLivedMethodWithLog(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		var log vat.Topic[uint32]
		feed := s.betweenClients(ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) error {
			go log.Subscribe(ctx, to.Update)
			time.Sleep(time.Second)
			<-vat.GoUntilShutdown(ctx).Done()
			return ctx.Err()
		}))
		ended := s.begin(func(ctx context.Context) error { return feed.Subscribe(ctx, ignoringValues()) })
		time.Sleep(5 * time.Second)
		s.closeWithin(time.Second, s.Node("gateway"))
		if err := <-ended; exc.TypeOf(err) != exc.Disconnected {
			s.Errorf("Subscribe() = %v, want disconnected", err)
		}
	})
}

// TestStopCancelsLongLivedMethodAfterLog has such a method outlive its subscription, so that it has no backlog to wait for.
func TestStopCancelsLongLivedMethodAfterLog(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		var log vat.Topic[uint32]
		feed := s.betweenClients(ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) error {
			logging, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_ = log.Subscribe(logging, to.Update)
			<-vat.GoUntilShutdown(ctx).Done()
			return ctx.Err()
		}))
		ended := s.begin(func(ctx context.Context) error { return feed.Subscribe(ctx, ignoringValues()) })
		time.Sleep(5 * time.Second)
		s.closeWithin(time.Second, s.Node("gateway"))
		if err := <-ended; exc.TypeOf(err) != exc.Disconnected {
			s.Errorf("Subscribe() = %v, want disconnected", err)
		}
	})
}

// TestResubscribersDontProlongStop has clients subscribe again at once, while one of them takes its backlog.
func TestResubscribersDontProlongStop(t *testing.T) {
	longtests.Extra(t)
	for _, isProxied := range []bool{false, true} {
		t.Run(fmt.Sprint("proxied=", isProxied), func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				const viewers = 20
				topic, calls := &vat.Topic[uint32]{Keep: 1}, new(atomic.Int32)
				feed := s.betweenClients(ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) error {
					calls.Add(1)
					return topic.Subscribe(ctx, to.Update)
				}), proxying(isProxied))
				ctx, cancel := context.WithCancel(s.Context())
				var all sync.WaitGroup
				defer all.Wait()
				defer cancel()
				for i := range viewers {
					all.Go(func() {
						to := ticker.SubscriberFunc(func(context.Context, uint32) error {
							time.Sleep(time.Duration(i) * 5 * time.Millisecond)
							return nil
						})
						for clock.Sleep(ctx, time.Millisecond) {
							_ = feed.Subscribe(ctx, to)
						}
					})
				}
				time.Sleep(5 * time.Second)
				for n := range uint32(10) {
					topic.Publish(n)
				}
				s.closeWithin(2*time.Second, s.Node("gateway"))
				if n := calls.Load(); n != viewers {
					s.Errorf("%d viewers have subscribed %d times", viewers, n)
				}
			})
		})
	}
}
