package workloads

import (
	"context"
	"fmt"
	"strings"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/vatwork/vatwork/bench/workloads/api"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

const jobWorkers = 10

// jobsOf has a coordinator that sends all jobs from one method, and so reads no reply before the last job is out. Its
// workers are in the first process. The coordinator is there too, or in the second.
func jobsOf(jobs int, isRemote bool) Workload {
	name := fmt.Sprintf("coordinator with %s jobs, a job and its reply", withCommas(jobs))
	return Workload{Name: name, Units: jobs, IsRemote: isRemote, prepare: func(s system, host string) Part {
		if isRemote && host == "" {
			addr, _ := s.topic()
			return Part{addr, func() {}}
		}
		results, start := expect(1, sumTo(jobs)), s.coordinator(host, int64(jobs))
		return Part{run: func() { start(); results() }}
	}}
}

// replies sums the replies to a number of jobs.
type replies struct{ left, sum int64 }

func (r *replies) add(value int64) {
	r.left, r.sum = r.left-1, r.sum+value
	if r.left == 0 {
		finish(r.sum)
	}
}

// Vatwork

// A host is what a process offers to its peer.
type host struct {
	*feed
	system    *vatwork
	receivers []api.Sink
}

func (h *host) Hire(_ context.Context, coordinator api.Sink) (api.Sink, error) {
	return vat.Spawn[api.Sink](h.system.vat, api.SinkMethods, func() api.SinkServer { return worker{coordinator} })
}

type worker struct{ coordinator api.Sink }

func (w worker) Receive(ctx context.Context, job int64) error {
	return w.coordinator.Receive(vat.OneWay(ctx), job)
}

type coordinator struct {
	replies
	workers []api.Sink
}

func (c *coordinator) Run(ctx context.Context) error {
	for job := range c.left {
		if err := c.workers[job%jobWorkers].Receive(vat.OneWay(ctx), job+1); err != nil {
			return err
		}
	}
	return nil
}

func (c *coordinator) Receive(_ context.Context, value int64) error { c.add(value); return nil }

func (s *vatwork) coordinator(address string, jobs int64) (start func()) {
	h, state := s.offer, &coordinator{replies: replies{left: jobs}}
	if id, at, ok := strings.Cut(address, " "); ok {
		h = vat.Bootstrap[api.Host](background, s.vat, transport.VatID(id), at)
	}
	c := must(vat.Spawn[api.Coordinator](s.vat, api.CoordinatorMethods, func() api.CoordinatorServer { return state }))
	for range jobWorkers {
		w := h.Hire(background, api.Sink(c))
		check(w.Resolve(background))
		state.workers = append(state.workers, w)
	}
	return func() { check(c.Run(background)) }
}

// protoactor-go

// protoAgency spawns a worker for the coordinator whose PID it gets.
func protoAgency(ctx actor.Context) {
	coordinator, ok := ctx.Message().(*actor.PID)
	if !ok {
		return
	}
	ctx.Respond(ctx.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
		if job, ok := ctx.Message().(*wrapperspb.Int64Value); ok {
			ctx.Send(coordinator, wrapperspb.Int64(job.Value))
		}
	})))
}

type protoCoordinator struct{ replies }

func (c *protoCoordinator) Receive(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case []*actor.PID:
		for job := range c.left {
			ctx.Send(m[job%jobWorkers], wrapperspb.Int64(job+1))
		}
	case *wrapperspb.Int64Value:
		c.add(m.Value)
	}
}

func (s proto) coordinator(address string, jobs int64) (start func()) {
	if address == "" {
		address = s.feed.Address
	}
	c := s.spawn(&protoCoordinator{replies{left: jobs}})
	var workers []*actor.PID
	for range jobWorkers {
		workers = append(workers, s.ask(actor.NewPID(address, "agency"), c).(*actor.PID))
	}
	return func() { s.Send(c, workers) }
}
