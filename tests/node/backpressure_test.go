package node

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// A writeMethod is the only method of a sink.
type writeMethod func(ctx context.Context, chunk []byte) error

func (f writeMethod) Write(ctx context.Context, chunk []byte) error { return f(ctx, chunk) }

// publishSink publishes an actor whose mailbox holds so many messages, or the default if that is 0.
func publishSink(t *testing.T, node *vatwork.Node, name string, messages int, f writeMethod, opts ...vatwork.PublishOption) files.Sink {
	x := must(vat.Spawn[files.Sink](node.Vat(), files.SinkMethods, func() files.SinkServer { return f }, vat.Admitting(actors.Admission{Calls: messages})))
	check(t, vatwork.Publish(t.Context(), node, name, x, opts...))
	return x
}

// postTo sends n messages, each on the reference that next returns.
func postTo(ctx context.Context, n, bytes int, next func(i int) files.Sink) error {
	for i := range n {
		if err := postData(next(i), vat.OneWay(ctx), make([]byte, bytes)); err != nil {
			return fmt.Errorf("message %d: %w", i, err)
		}
	}
	return nil
}

// TestStuckMemberHoldsUpNoSender sends many times as many jobs as a mailbox holds to a group with a member that hangs.
func TestStuckMemberHoldsUpNoSender(t *testing.T) {
	longtests.Slow(t)
	const mailbox, jobs = 90, 600
	for _, route := range []string{"plain", "stream", "narrowed", "intercepted", "local member", "replaced member"} {
		t.Run(route, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				front := sim.Start("front", func(c *vatwork.Config) {
					if route == "intercepted" {
						c.ClientInterceptors = append(c.ClientInterceptors,
							func(ctx context.Context, _ vat.ClientCall, next func(context.Context) error) error {
								return next(ctx)
							})
					}
				})
				stuck, unblock := front, make(chan struct{})
				if route != "local member" {
					stuck = sim.Start("stuck")
				}
				var done atomic.Int32
				work := func(context.Context, []byte) error { time.Sleep(10 * time.Millisecond); done.Add(1); return nil }
				publishSink(t, stuck, "workers", mailbox, func(ctx context.Context, job []byte) error { <-unblock; return work(ctx, job) }, vatwork.InGroup())
				if route == "replaced member" {
					time.AfterFunc(5*time.Second, func() { publishSink(t, stuck, "workers", mailbox, work, vatwork.InGroup()) })
				} else {
					publishSink(t, sim.Start("healthy"), "workers", mailbox, work, vatwork.InGroup())
				}
				workers := vatwork.FindBalanced[files.Sink](front, "workers")
				if route == "narrowed" {
					workers, _, _ = vat.Narrow(t.Context(), front.Vat(), workers)
				}
				time.Sleep(time.Second)
				ctx, job := vat.OneWay(within(t, time.Minute)), []byte(nil)
				send := postData
				if route == "stream" {
					send = files.Sink.Write
					ctx, job = within(t, time.Minute), make([]byte, 8<<10)
				}
				for i := range jobs {
					if err := send(workers, ctx, job); err != nil {
						t.Errorf("job %d: %v", i, err)
						break
					}
				}
				if waiting := jobs - done.Load(); waiting > 2*mailbox {
					t.Errorf("the sender is %d jobs ahead", waiting)
				}
				if time.Sleep(5 * time.Second); done.Load() < jobs-mailbox {
					t.Errorf("%d of %d jobs have run", done.Load(), jobs)
				}
				close(unblock)
				if time.Sleep(5 * time.Second); done.Load() != jobs {
					t.Errorf("after the member has recovered, %d of %d jobs have run", done.Load(), jobs)
				}
			})
		})
	}
}

// Members that wait for room for their replies look stuck to a coordinator that sends all jobs in one turn. They get that room,
// and do their part of the work.
func TestGroupRepliesToBusyCoordinator(t *testing.T) {
	const mailbox, jobs = 30, 1500
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		front := sim.Start("front")
		var done [3]atomic.Int32
		for i := range done {
			node := sim.Start(fmt.Sprint("worker", i))
			back := vatwork.Find[files.Sink](node, "coordinator")
			publishSink(t, node, "workers", mailbox, func(ctx context.Context, _ []byte) error {
				time.Sleep(800 * time.Microsecond)
				done[i].Add(1)
				return postData(back, vat.OneWay(ctx), []byte("reply"))
			}, vatwork.InGroup())
		}
		workers := vatwork.FindBalanced[files.Sink](front, "workers")
		coordinator := publishSink(t, front, "coordinator", mailbox, func(ctx context.Context, reply []byte) error {
			if len(reply) > 0 {
				return nil
			}
			return postTo(ctx, jobs, 0, func(int) files.Sink { return workers })
		})
		time.Sleep(time.Second)
		check(t, coordinator.Write(t.Context(), nil))
		check(t, coordinator.WaitStreaming(t.Context()))
		time.Sleep(time.Second)
		for i := range done {
			if n := done[i].Load(); n < jobs/4 {
				t.Errorf("worker %d has done %d of %d jobs", i, n, jobs)
			}
		}
	})
}

const crowdedLink = 2 << 20

// startDistantPair starts two nodes with small limits.
func startDistantPair(sim *nodetest.Simulation) (near, far *vatwork.Node) {
	limits := func(c *vatwork.Config) { c.Limits.CallBytes = crowdedLink }
	return sim.Start("near", limits), sim.Start("far", limits)
}

// Stuck receivers have more than two thirds of what a link holds. A healthy one still gets many messages per round trip.
func TestCrowdedLinkServesHealthyReceiver(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		near, far := startDistantPair(sim)
		unblock := make(chan struct{})
		defer close(unblock)
		for i := range 12 {
			name := fmt.Sprint("stuck", i)
			publishSink(t, far, name, 0, func(context.Context, []byte) error { <-unblock; return nil })
			check(t, postData(vatwork.Find[files.Sink](near, name), vat.OneWay(t.Context()), make([]byte, crowdedLink/20)))
		}
		publishSink(t, far, "healthy", 0, func(context.Context, []byte) error { return nil })
		healthy := vatwork.Find[files.Sink](near, "healthy")
		time.Sleep(time.Second)
		sim.Degrade(0, 10*time.Millisecond)
		check(t, postTo(within(t, 2*time.Second), 3000, 100, func(int) files.Sink { return healthy })) // 100 round trips
	})
}

// A coordinator's jobs and their replies are a cycle that crowds the link. It finishes in a few hundred round trips, or, if it
// needs more than the link holds, fails with the error that says so.
//
// A batch takes less of the link than single messages. With several processors, the sizes of batches depend on scheduling, and the
// link holds from 8,000 to 17,000 jobs. With one, it holds about 16,000.
func TestCycleOnCrowdedLink(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for jobs, mayFail := range map[int]bool{12000: false, 40000: true} {
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			near, far := startDistantPair(sim)
			back, workers := vatwork.Find[files.Sink](far, "coordinator"), make([]files.Sink, 4)
			for i := range workers {
				name := fmt.Sprint("worker", i)
				publishSink(t, far, name, 0, func(ctx context.Context, _ []byte) error { return postData(back, vat.OneWay(ctx), []byte{1}) })
				workers[i] = vatwork.Find[files.Sink](near, name)
			}
			coordinator := publishSink(t, near, "coordinator", 0, func(ctx context.Context, reply []byte) error {
				if len(reply) > 0 {
					return nil
				}
				return postTo(ctx, jobs, 200, func(i int) files.Sink { return workers[i%len(workers)] })
			})
			time.Sleep(time.Second)
			sim.Degrade(0, 10*time.Millisecond)
			check(t, coordinator.Write(t.Context(), nil))
			err := coordinator.WaitStreaming(within(t, 8*time.Second))
			if err != nil && !(mayFail && strings.Contains(err.Error(), "Limits.CallBytes: raise it")) {
				t.Errorf("%d jobs: %v", jobs, err)
			}
			time.Sleep(time.Minute)
		})
	}
}
