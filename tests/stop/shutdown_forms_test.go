package stop_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/examples/billing/jobapi"
	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

type failingJob struct {
	*job
	shutdown func() error
}

func (j failingJob) Shutdown() error { return j.shutdown() }

type contextJob struct {
	*job
	shutdown func(context.Context) error
}

func (j contextJob) Shutdown(ctx context.Context) error { return j.shutdown(ctx) }

// jobOwners give a node one object of each kind, with the given server.
var jobOwners = map[string]func(s stopTest, n *vatwork.Node, server jobapi.JobServer){
	"actor": func(s stopTest, n *vatwork.Node, server jobapi.JobServer) {
		_, err := vat.SpawnActor[jobapi.Job](n.Vat(), jobapi.JobMethods, constructing(server), vat.KeepAlive())
		s.must(err)
	},
	"private actor": func(s stopTest, n *vatwork.Node, server jobapi.JobServer) {
		_, err := vat.SpawnPrivate(n.Vat(), constructing(server))
		s.must(err)
	},
	"pool": func(s stopTest, n *vatwork.Node, server jobapi.JobServer) {
		_, err := vat.SpawnPool[jobapi.Job](n.Vat(), 1, jobapi.JobMethods, constructing(server), vat.KeepAlive())
		s.must(err)
	},
	"plain object": func(s stopTest, n *vatwork.Node, server jobapi.JobServer) {
		x := jobapi.NewJob(server)
		defer x.Release()
		s.must(vatwork.Publish(s.Context(), n, "job", x))
	},
	"durable object": func(s stopTest, n *vatwork.Node, server jobapi.JobServer) {
		kind := saved.Declare[jobapi.Job, jobapi.Status]("flushing")
		open := func(context.Context, jobapi.Status) (jobapi.JobServer, error) { return server, nil }
		_, err := saved.Serve(s.Context(), n, saved.ServeOptions{}, saved.Implement(kind, jobapi.JobMethods, open))
		s.must(err)
		_, err = kind.At(n, "key").Read(s.Context())
		s.must(err)
	},
}

func constructing(server jobapi.JobServer) func(context.Context, vat.Actor) (jobapi.JobServer, error) {
	return func(context.Context, vat.Actor) (jobapi.JobServer, error) { return server, nil }
}

var errFlush = errors.New("the disk is full")

func TestCloseReportsShutdownError(t *testing.T) {
	servers := map[string]func() jobapi.JobServer{
		"Shutdown() error": func() jobapi.JobServer { return failingJob{new(job), func() error { return errFlush }} },
		"Shutdown(ctx) error": func() jobapi.JobServer {
			return contextJob{new(job), func(ctx context.Context) error {
				if deadline, _ := ctx.Deadline(); ctx.Err() != nil || time.Until(deadline) < 8*time.Second {
					return errors.New("the context doesn't last as long as the stop")
				}
				return errFlush
			}}
		},
	}
	for kind, start := range jobOwners {
		for form, server := range servers {
			t.Run(kind+", "+form, func(t *testing.T) {
				simulateStop(t, func(s stopTest) {
					one := s.Start("one")
					start(s, one, server())
					if err := one.Close(); !errors.Is(err, errFlush) {
						s.Errorf("Close() = %v, want the error of Shutdown", err)
					}
				})
			})
		}
	}
}

func TestShutdownContextEndsWithGrace(t *testing.T) {
	for kind, start := range jobOwners {
		t.Run(kind, func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				one, returned := s.Start("one"), make(chan struct{})
				start(s, one, contextJob{new(job), func(ctx context.Context) error {
					defer close(returned)
					<-ctx.Done()
					return ctx.Err()
				}})
				if err := one.Close(); !errors.Is(err, context.DeadlineExceeded) {
					s.Errorf("Close() = %v, want the deadline", err)
				}
				<-returned
			})
		})
	}
}

// TestCloseReportsEarlierShutdownError stops an actor long before its node. Its context ends with Policy.StopTimeout.
func TestCloseReportsEarlierShutdownError(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one := s.Start("one")
		x, err := vat.SpawnActor[jobapi.Job](one.Vat(), jobapi.JobMethods, constructing(contextJob{new(job), func(ctx context.Context) error {
			<-ctx.Done()
			return errFlush
		}}))
		s.must(err)
		x.Release()
		time.Sleep(time.Minute)
		if err := one.Close(); !errors.Is(err, errFlush) || errors.Is(err, context.DeadlineExceeded) {
			s.Errorf("Close() = %v, want only the error of Shutdown", err)
		}
	})
}

func TestShutdownOfSchemaIsOnlyForCallers(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one := s.Start("one")
		method := ref.Handle(&capnp.Method{InterfaceID: 1, MethodName: "shutdown"}, func(context.Context, *ref.Incoming) error { return nil })
		x := ref.New([]ref.Method{method}, contextJob{shutdown: func(context.Context) error { return errFlush }})
		s.must(vatwork.Publish(s.Context(), one, "admin", x))
		x.Release()
		s.must(one.Close())
	})
}

type capnpcGreeter struct {
	greeting.Greeter_Server
	stopped chan struct{}
}

func (g capnpcGreeter) Shutdown() error { close(g.stopped); return nil }

func TestShutdownWithErrorOfCapnpcServer(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, server := s.Start("one"), capnpcGreeter{stopped: make(chan struct{})}
		x := greeting.Greeter_ServerToClient(server)
		s.must(vatwork.Publish(s.Context(), one, "greeter", x))
		x.Release()
		s.must(one.Close())
		select {
		case <-server.stopped:
		case <-time.After(time.Second):
			s.Errorf("Shutdown wasn't called")
		}
	})
}

// sendingVat returns a vat with an actor that has 100 messages in its mailbox, each of which calls run.
func sendingVat(t *testing.T, run func(context.Context)) *vat.Vat {
	v, err := vat.New(vat.Config{})
	if err != nil {
		t.Fatal(err)
	}
	x, err := vat.SpawnPrivate(v, func(context.Context, vat.Actor) (int, error) { return 0, nil })
	for i := 0; i < 100 && err == nil; i++ {
		err = vat.Tell(t.Context(), x, func(_ int, ctx context.Context) error { run(ctx); return nil })
	}
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func TestVatCloseFinishesMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ran atomic.Int32
		v := sendingVat(t, func(context.Context) { time.Sleep(time.Millisecond); ran.Add(1) })
		if err := v.Close(); err != nil || ran.Load() != 100 {
			t.Errorf("Close() = %v after %d messages, want nil after 100", err, ran.Load())
		}
	})
}

func TestVatCloseReportsBlockedMethod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := sendingVat(t, func(ctx context.Context) { <-ctx.Done() })
		for range 2 {
			if err := v.Close(); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("Close() = %v, want the deadline", err)
			}
		}
	})
}

func TestCanceledShutdownAborts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, began := sendingVat(t, func(ctx context.Context) { <-ctx.Done() }), time.Now()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := v.Shutdown(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("Shutdown() = %v, want the cancellation", err)
		}
		if err := v.Close(); err != nil || time.Since(began) > time.Second/2 {
			t.Errorf("Close() = %v after %v, want nil at once", err, time.Since(began))
		}
	})
}

// A streamingCloser sends items in its Shutdown method, and doesn't wait for them.
type streamingCloser struct {
	funcActor
	to files.Sink
}

func (c streamingCloser) Shutdown(ctx context.Context) (err error) {
	for n := 0; n < 10 && err == nil; n++ {
		err = c.to.Write(ctx, nil)
	}
	return err
}

func TestShutdownReturnCancelsNoItems(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		var written atomic.Int32
		s.must(vatwork.Publish(s.Context(), s.Start("sink"), "sink", files.SinkFunc(func(ctx context.Context, _ []byte) error {
			if time.Sleep(100 * time.Millisecond); ctx.Err() == nil {
				written.Add(1)
			}
			return ctx.Err()
		})))
		one := s.Start("one")
		to := fixture.Must(vatwork.Lookup[files.Sink](s.Context(), one, "sink"))
		fixture.Must(vat.Spawn[ticker.Subscriber](one.Vat(), ticker.SubscriberMethods,
			func() ticker.SubscriberServer { return streamingCloser{to: to} }, vat.KeepAlive()))
		if s.must(one.Close()); written.Load() != 10 {
			s.Errorf("%d of 10 items have run", written.Load())
		}
	})
}
