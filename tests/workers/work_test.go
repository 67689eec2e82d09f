package workers

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

func pickWork(ctx context.Context, at *vatwork.Node) (Worker, error) {
	return spawnWorker(ctx, at, vat.AsWork())
}

func closing(n *vatwork.Node) <-chan error {
	closed := make(chan error, 1)
	go func() { closed <- n.Close() }()
	return closed
}

// TestStopWaitsForWorkActor passes the actor on when its node has already left the cluster.
func TestStopWaitsForWorkActor(t *testing.T) {
	simulateGroup(t, func(g *group) {
		pool := g.addPickers(pickWork, "a", "b")
		job := pool.Pick(g.Context())
		host := g.nameOf(job)
		closed := closing(g.Node(host))
		time.Sleep(2 * time.Second)
		for range 4 {
			if other := pool.Pick(g.Context()); g.nameOf(other) == host {
				g.Error("the stopping node has got new work")
			} else {
				other.Release()
			}
		}
		pass := PickerFunc(func(context.Context) (Worker, error) { return job, nil })
		fixture.Check(g.T, vatwork.Publish(g.Context(), g.front, "job", pass))
		for _, later := range []vatwork.Finder{g.Start("later", quiet), g.Dial("client")} {
			w, items := vatwork.Find[Picker](later, "job").Pick(g.Context()), 0
			for _, err := range vat.Receive(g.Context(), func(ctx context.Context, s Sink) error { return w.Count(ctx, 5, s) }, SinkFunc) {
				fixture.Check(g.T, err)
				items++
			}
			if w.Release(); items != 5 {
				g.Errorf("a later holder has got %d of 5 items", items)
			}
		}
		if len(closed) > 0 {
			g.Fatalf("the stop hasn't waited: %v", <-closed)
		}
		job.Release()
		if took := timed(func() { fixture.Check(g.T, <-closed) }); took > time.Second {
			g.Errorf("the stop went on for %v of virtual time after the release", took)
		}
	})
}

func TestCloseReportsWorkActor(t *testing.T) {
	simulateGroup(t, func(g *group) {
		job := g.addPickers(func(ctx context.Context, at *vatwork.Node) (Worker, error) {
			return spawnWorker(ctx, at, vat.AsWork(), vat.Named("job-7"))
		}, "a").Pick(g.Context())
		g.nameOf(job)
		fixture.WantError(g.T, g.Node("a").Close(), "job-7")
		runtime.KeepAlive(job)
	})
}

func TestWorkActorEndsWithItsHolder(t *testing.T) {
	simulateGroup(t, func(g *group) {
		job := g.addPickers(pickWork, "a").Pick(g.Context())
		g.nameOf(job)
		closed := closing(g.Node("a"))
		time.Sleep(time.Second)
		fixture.Check(g.T, errors.Join(g.front.Close(), <-closed))
		runtime.KeepAlive(job)
	})
}

// TestRollingRestartsLoseNoJob uses each job some time after its start.
func TestRollingRestartsLoseNoJob(t *testing.T) {
	simulateGroup(t, func(g *group) {
		pool := g.addPickers(pickWork, "a", "b")
		g.Degrade(0, time.Millisecond)
		ctx, cancel := context.WithCancel(g.Context())
		failed := make(chan error)
		for i := range 4 {
			go func() {
				var err error
				for ctx.Err() == nil && err == nil {
					job := pool.Pick(g.Context())
					time.Sleep(time.Duration(70*i+10) * time.Millisecond)
					_, err = job.Work(g.Context(), 20)
					job.Release()
				}
				failed <- err
			}()
		}
		for i := range 10 {
			time.Sleep(time.Second)
			g.Restart([]string{"a", "b"}[i%2])
		}
		cancel()
		fixture.Check(g.T, errors.Join(<-failed, <-failed, <-failed, <-failed))
	})
}

func TestTreeNamesHolders(t *testing.T) {
	simulateGroup(t, func(g *group) {
		job := g.addPickers(pickWorker, "a").Pick(g.Context())
		g.nameOf(job)
		if tree := g.Node("a").Vat().Tree().String(); !strings.Contains(tree, "held by front") {
			g.Errorf("the tree doesn't name the holder:\n%s", tree)
		}
		runtime.KeepAlive(job)
	})
}

// TestHostThatRefusesGuestsIsProxiedAtOnce has virtual time, and a network without delay.
func TestHostThatRefusesGuestsIsProxiedAtOnce(t *testing.T) {
	simulateGroup(t, func(g *group) {
		host := g.Start("a", quiet, func(c *vatwork.Config) { c.RefuseIntroduced = true })
		fixture.Check(g.T, vatwork.Publish(g.Context(), host, "worker", NewWorker(worker("a"))))
		guest := g.guest(vatwork.Find[Worker](g.front, "worker"))
		if took := timed(func() { g.nameOf(vatwork.Find[Picker](guest, "gate").Pick(g.Context())) }); took > 100*time.Millisecond {
			g.Errorf("the first call took %v", took)
		}
	})
}

// guest returns a client that only front admits. The name "gate" gives it x.
func (g *group) guest(x Worker) *vatwork.Client {
	vatwork.PublishFor(g.front, "gate", func(context.Context, transport.VatID) (Picker, error) {
		return PickerFunc(func(context.Context) (Worker, error) { return x, nil }), nil
	})
	time.Sleep(10 * time.Second)
	return g.Dial("guest", func(c *vatwork.ClientConfig) {
		c.Key, c.Logger = "", slog.New(slog.DiscardHandler)
		c.Nodes = []string{string(g.front.Vat().ID()) + "@" + g.front.Vat().Addrs()[0]}
	})
}

// TestHandoffFromRestartedHostFails restarts the host while its reference is on the way to the recipient.
func TestHandoffFromRestartedHostFails(t *testing.T) {
	simulateGroup(t, func(g *group) {
		job := g.addPickers(pickWorker, "a").Pick(g.Context())
		g.nameOf(job)
		user, asked := g.Start("user", quiet), make(chan struct{})
		pass := PickerFunc(func(context.Context) (Worker, error) {
			g.PartitionOneWay("front", "user")
			close(asked)
			return job, nil
		})
		fixture.Check(g.T, vatwork.Publish(g.Context(), g.front, "job", pass))
		w := vatwork.Find[Picker](user, "job").Pick(g.Context())
		<-asked
		time.Sleep(10 * time.Millisecond)
		g.Kill(g.Node("a"))
		g.Restart("a")
		g.Heal()
		var err error
		if took := timed(func() { _, err = w.Work(g.Context(), 0) }); err == nil || took > 8*time.Second {
			g.Errorf("got %v after %v of virtual time", err, took)
		}
	})
}
