package stop_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/vat"
)

// TestCloseWarnsOfCanceledJobs closes a worker that has accepted three jobs. While it is registered, they are callbacks.
func TestCloseWarnsOfCanceledJobs(t *testing.T) {
	for name, c := range map[string]struct {
		isActor, goesOn     bool
		unregisters, aborts bool
		flush               time.Duration // of an actor's Shutdown method
		finished            int
		warning             string
	}{
		"plain object":          {warning: "callbacks=3 running=1"},
		"concurrent":            {goesOn: true, warning: "callbacks=3 running=3"},
		"actor":                 {isActor: true, goesOn: true, warning: "callbacks=3 running=3"},
		"queued at an actor":    {isActor: true, warning: "callbacks=3 running=1"},
		"unregistered":          {unregisters: true, finished: 3},
		"finished during Close": {goesOn: true, flush: 2 * time.Second, finished: 3},
		"abort":                 {aborts: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				var log fixture.Log
				node, workers := s.Start("scheduler"), make(chan ticker.Subscriber, 1)
				s.must(vatwork.Publish(s.Context(), node, "gate", ticker.TickerFunc(func(ctx context.Context, w ticker.Subscriber) error {
					workers <- w
					return untilCanceled(vat.GoUntilShutdown(ctx))
				})))
				client := s.Dial("worker", func(cfg *vatwork.ClientConfig) {
					if cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)); c.aborts {
						cfg.Grace = -1
					}
				})
				work := flushing{flush: c.flush, funcActor: func(ctx context.Context) error {
					if c.goesOn {
						vat.Go(ctx)
					}
					select {
					case <-time.After(time.Second):
						return nil
					case <-ctx.Done():
						return ctx.Err()
					}
				}}
				worker := fixture.Must(vat.Spawn[ticker.Subscriber](client.Vat(), ticker.SubscriberMethods,
					func() ticker.SubscriberServer { return work }, vat.KeepAlive()))
				if !c.isActor {
					worker = ticker.NewSubscriber(work.funcActor)
				}
				ctx, unregister := context.WithCancel(s.Context())
				defer unregister()
				registration := s.begin(func(context.Context) error { return vatwork.Find[ticker.Ticker](client, "gate").Subscribe(ctx, worker) })
				w := <-workers
				var jobs []<-chan error
				for range 3 {
					jobs = append(jobs, s.begin(func(ctx context.Context) error { return w.Update(ctx, 0) }))
				}
				if c.unregisters {
					unregister()
					<-registration
				}
				s.closeWithin(3*time.Second, client)
				s.wantFinished(jobs, c.finished)
				text := log.String()
				if n := strings.Count(text, "Close cancels callbacks"); n != min(len(c.warning), 1) || !strings.Contains(text, c.warning) {
					s.Errorf("the log has %d warnings, want %q:\n%s", n, c.warning, text)
				}
			})
		})
	}
}

// A flushing actor needs some time for its Shutdown method.
type flushing struct {
	funcActor
	flush time.Duration
}

func (f flushing) Shutdown() { time.Sleep(f.flush) }

func (s stopTest) wantFinished(jobs []<-chan error, want int) {
	s.Helper()
	finished := 0
	for _, done := range jobs {
		if <-done == nil {
			finished++
		}
	}
	if finished != want {
		s.Errorf("%d jobs have finished, want %d", finished, want)
	}
}
