package suite

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vatwork/vatwork/bench/systems"
)

// Kinds of work for an actor runtime.
const (
	oneWay = iota
	calls
	ringHops
	lifecycle
	quietCalls // calls beside a flood
	idleActors // The operation spawns an actor, and keeps it.
)

const (
	burst    = 8192 // one-way messages between two calls
	ringSize = 1000
	flooders = 64
)

// setUpActors gives each actor runtime two processes: one that does the work, and a host for its remote actors.
func setUpActors(ctx context.Context, s *benchRun) {
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(systems.Runtimes))) {
		s.addWorkloads(name)
		host := s.peer(role{System: name, HasActors: true}, 2)
		worker := s.peer(role{System: name, HasActors: true, Host: host.addr, Size: s.cfg.Many}, 2)
		add := func(what string, kind, per int, isRemote bool, callers ...int) {
			x := subject{row: Row{System: name, Transport: "none", Case: what, Processes: 1}, per: per}
			x.usage = func() (usage, error) { return usage{}, nil }
			remote, peers := 0, []*process{worker}
			if isRemote {
				x.row.Transport, x.row.Processes, x.usage, remote = "tcp", 2, host.usage, 1
				peers = append(peers, host)
			}
			for _, n := range callers {
				x.elsewhere = worker.calls(n, kind, remote)
				row := x.row
				row.Mode = mode(n)
				x.profile = func() (func() error, error) { return s.profile(row, peers) }
				s.addCallers(x, n)
			}
		}
		add("a one-way message", oneWay, burst, false, 1)
		add("a one-way message", oneWay, burst, true, 1)
		add("a call", calls, 1, false, 1, 64)
		add("a call", calls, 1, true, 1, 64)
		add("a quiet caller beside 64 one-way senders", quietCalls, 1, true, 1)
		add("a hop in a ring of 1,000", ringHops, ringSize, false, 1)
		add("spawn, call, stop", lifecycle, 1, false, 1)

		if !s.selects(Row{System: name, Case: "an actor", Transport: "none", Mode: "idle"}) {
			continue
		}
		s.report("%d idle actors of %s", s.cfg.Many, name)
		alone := keep(s, &benchRun{})
		idle := alone.peer(role{System: name, HasActors: true}, 2)
		s.addMemory(name, "an actor", "none", 1, s.cfg.Many, growth(idle.memory, func() {
			for left := s.cfg.Many; left > 0; {
				left -= len(must(idle.calls(1, idleActors, 0)(ctx, time.Second, left)).Latencies)
			}
		}))
		check(alone.Close())
	}
}

// An actorPeer is a process with an actor runtime.
type actorPeer struct {
	systems.Runtime
	host     string
	size     int                          // Config.Many
	counters map[[2]int][]systems.Counter // by the kind of work, and whether they are remote
	lap      func(context.Context, int) error
	idle     []systems.Counter
}

// call does the work of an order, whose second number is its kind. The third is 1 for remote actors. Each caller has its own
// actor.
func (p *actorPeer) call(o order) (r round, err error) {
	ctx, key := context.Background(), [2]int{o[1], o[2]}
	actors := o[0]
	if o[1] == quietCalls {
		actors += flooders
	}
	for len(p.counters[key]) < actors {
		c, err := p.Spawn(ctx, []string{"", p.host}[o[2]])
		if err != nil {
			return r, err
		}
		p.counters[key] = append(p.counters[key], c)
	}
	if o[1] == ringHops && p.lap == nil {
		if p.lap, err = p.Ring(ringSize); err != nil {
			return r, err
		}
	}
	counters := p.counters[key]
	x := subject{callers: o[0], usage: ownUsage, opOf: func(ctx context.Context, caller int) error { return p.do(ctx, o[1], counters[caller]) }}
	ctx, cancel := context.WithCancel(ctx) // Most real contexts can end, which costs time.
	defer cancel()
	d := time.Duration(o[3])
	if o[1] == quietCalls {
		stop := flood(ctx, counters[o[0]:], min(max(burst*p.size/100_000, 1), burst))
		defer func() { err = errors.Join(err, stop()) }()
		d *= 4 // A call may take 100 ms, and percentiles need many.
	}
	return x.runSlice(ctx, d, o[4])
}

// flood starts a sender of one-way messages for each counter, and returns when all have begun. A sender makes a call
// after about perCall messages, which bounds the queues of protoactor-go. stop waits until all messages have arrived.
func flood(ctx context.Context, counters []systems.Counter, perCall int) (stop func() error) {
	const step = 64 // messages between two checks for the end
	var senders errgroup.Group
	var begun sync.WaitGroup
	var isStopped atomic.Bool
	for _, c := range counters {
		begun.Add(1)
		senders.Go(func() error {
			err := c.Add(ctx, step)
			begun.Done()
			for sent := step; err == nil && !isStopped.Load(); sent += step {
				if sent%perCall < step {
					err = systems.Burst(ctx, c, step)
				} else {
					err = c.Add(ctx, step)
				}
			}
			return errors.Join(err, systems.Burst(ctx, c, step))
		})
	}
	begun.Wait()
	return func() error {
		isStopped.Store(true)
		return senders.Wait()
	}
}

func (p *actorPeer) do(ctx context.Context, kind int, c systems.Counter) error {
	switch kind {
	case oneWay:
		return systems.Burst(ctx, c, burst)
	case calls, quietCalls:
		_, err := c.Total(ctx)
		return err
	case ringHops:
		return p.lap(ctx, ringSize)
	}
	c, err := p.Spawn(ctx, "")
	if err != nil {
		return err
	}
	if _, err = c.Total(ctx); kind == idleActors {
		p.idle = append(p.idle, c)
		return err
	}
	return errors.Join(err, c.Stop(ctx))
}
