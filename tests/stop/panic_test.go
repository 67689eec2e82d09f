package stop_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/billing/jobapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

func (s stopTest) spawnSaving(n *vatwork.Node, shutdown func(), opts ...vat.SpawnOption) jobapi.Job {
	x, err := vat.Spawn[jobapi.Job](n.Vat(), jobapi.JobMethods, func() jobapi.JobServer { return savingJob{new(job), shutdown} }, opts...)
	s.must(err)
	_, err = x.Read(s.Context())
	s.must(err)
	return x
}

// shutdownOwners give a node one object of each kind, whose Shutdown method runs in its stop.
var shutdownOwners = map[string]func(s stopTest, n *vatwork.Node, shutdown func()){
	"actor": func(s stopTest, n *vatwork.Node, shutdown func()) { s.Cleanup(s.spawnSaving(n, shutdown).Release) },
	"actor behind a stuck timer": func(s stopTest, n *vatwork.Node, shutdown func()) {
		x, err := vat.SpawnActor[jobapi.Job](n.Vat(), jobapi.JobMethods, func(_ context.Context, self vat.Actor) (jobapi.JobServer, error) {
			_, err := self.After(0, func(ctx context.Context) { vat.GoUntilShutdown(ctx); time.Sleep(3 * time.Second) })
			return savingJob{new(job), shutdown}, err
		}, vat.Supervised(actors.Policy{StopTimeout: time.Second}))
		s.must(err)
		s.Cleanup(x.Release)
		time.Sleep(time.Millisecond)
	},
	"pool": func(s stopTest, n *vatwork.Node, shutdown func()) {
		x, err := vat.SpawnPool[jobapi.Job](n.Vat(), 1, jobapi.JobMethods, func(context.Context, vat.Actor) (jobapi.JobServer, error) {
			return savingJob{new(job), shutdown}, nil
		})
		s.must(err)
		s.Cleanup(x.Release)
	},
	"plain object": func(s stopTest, n *vatwork.Node, shutdown func()) {
		x := jobapi.NewJob(savingJob{new(job), shutdown})
		defer x.Release()
		s.must(vatwork.Publish(s.Context(), n, "job", x))
	},
	"plain object that a peer holds": func(s stopTest, n *vatwork.Node, shutdown func()) {
		x := jobapi.NewJob(savingJob{new(job), shutdown})
		defer x.Release()
		s.must(vatwork.Publish(s.Context(), n, "job", x))
		held, err := vatwork.Lookup[jobapi.Job](s.Context(), s.Dial("holder"), "job")
		s.must(err)
		s.Cleanup(held.Release)
	},
	"plain object that was just released": func(s stopTest, n *vatwork.Node, shutdown func()) {
		x := jobapi.NewJob(savingJob{new(job), func() { time.Sleep(time.Second); shutdown() }})
		s.must(vatwork.Publish(s.Context(), n, "job", x))
		s.must(n.Withdraw(s.Context(), "job"))
		x.Release()
		time.Sleep(100 * time.Millisecond)
	},
	"durable object": func(s stopTest, n *vatwork.Node, shutdown func()) {
		s.serveSavingJobs(n, job{}, shutdown)
		s.must(starting(n, "key", 0)(s.Context()))
	},
	"durable object that moves": func(s stopTest, n *vatwork.Node, shutdown func()) {
		s.serveSavingJobs(n, job{}, shutdown)
		s.must(starting(n, "key", 0)(s.Context()))
		n.BeforeStop(func(context.Context) { time.Sleep(time.Second) })
		s.serveJobs(s.Start("next"), true, job{})
	},
	"saved object": func(s stopTest, n *vatwork.Node, shutdown func()) {
		kind := saved.KindOf("job", jobapi.JobMethods, func(context.Context, jobapi.Status) (jobapi.JobServer, error) {
			return savingJob{new(job), shutdown}, nil
		})
		s.openStore(n, kind)
		uri, err := kind.Save(s.Context(), jobapi.Status{})
		s.must(err)
		x, err := saved.Restore[jobapi.Job](s.Context(), n, uri)
		s.must(err)
		s.Cleanup(x.Release)
		s.must(x.Start(s.Context(), 0, 0))
	},
}

// TestStopReportsPanicInShutdown lets the Shutdown method of each kind of object fail before it has flushed.
func TestStopReportsPanicInShutdown(t *testing.T) {
	for kind, start := range shutdownOwners {
		for how, fail := range map[string]func(){"panic": func() { panic("the flush has a bug") }, "Goexit": runtime.Goexit} {
			t.Run(kind+", "+how, func(t *testing.T) {
				simulateStop(t, func(s stopTest) {
					one := s.Start("one")
					start(s, one, fail)
					if err := one.Close(); !strings.Contains(fmt.Sprint(err), "1 Shutdown methods have panicked, such as that of ") {
						s.Errorf("Close() = %v, want the panic", err)
					}
				})
			})
		}
	}
}

// TestStopIgnoresOtherPanics shows that neither a panic before the stop nor one in an abort changes the result.
func TestStopIgnoresOtherPanics(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		fail := func() { panic("the flush has a bug") }
		earlier := s.Start("earlier")
		s.spawnSaving(earlier, fail).Release()
		time.Sleep(time.Second)
		s.closeWithin(time.Second, earlier)

		aborted := s.Start("aborted", func(c *vatwork.Config) { c.Grace = -1 })
		s.Cleanup(s.spawnSaving(aborted, fail).Release)
		s.closeWithin(time.Second, aborted)
	})
}
