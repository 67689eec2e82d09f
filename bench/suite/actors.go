package suite

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/vatwork/vatwork/bench/systems"
)

// Kinds of work for an actor runtime.
const (
	oneWay = iota
	calls
	ringHops
	lifecycle
	idleActors // The operation spawns an actor, and keeps it.
)

const (
	burst    = 8192 // one-way messages between two calls
	ringSize = 1000
)

// setUpActors gives each actor runtime two processes: one that does the work, and a host for its remote actors.
func setUpActors(ctx context.Context, s *benchRun) {
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(systems.Runtimes))) {
		host := s.peer(role{System: name, HasActors: true}, 2)
		worker := s.peer(role{System: name, HasActors: true, Host: host.addr}, 2)
		add := func(what string, kind, per int, isRemote bool, callers ...int) {
			x := subject{row: Row{System: name, Transport: "none", Case: what, Processes: 1}, per: per}
			x.usage = func() (usage, error) { return usage{}, nil }
			remote := 0
			if isRemote {
				x.row.Transport, x.row.Processes, x.usage, remote = "tcp", 2, host.usage, 1
			}
			for _, n := range callers {
				x.elsewhere = worker.calls(n, kind, remote)
				s.addCallers(x, n)
			}
		}
		add("a one-way message", oneWay, burst, false, 1)
		add("a one-way message", oneWay, burst, true, 1)
		add("a call", calls, 1, false, 1, 64)
		add("a call", calls, 1, true, 1, 64)
		add("a hop in a ring of 1,000", ringHops, ringSize, false, 1)
		add("spawn, call, stop", lifecycle, 1, false, 1)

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
	counters map[[2]int][]systems.Counter // by the kind of work, and whether they are remote
	lap      func(context.Context, int) error
	idle     []systems.Counter
}

// call does the work of an order, whose second number is its kind. The third is 1 for remote actors. Each caller has its own
// actor.
func (p *actorPeer) call(o order) (r round, err error) {
	ctx, key := context.Background(), [2]int{o[1], o[2]}
	for len(p.counters[key]) < o[0] {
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
	return x.runSlice(ctx, time.Duration(o[3]), o[4])
}

func (p *actorPeer) do(ctx context.Context, kind int, c systems.Counter) error {
	switch kind {
	case oneWay:
		return systems.Burst(ctx, c, burst)
	case calls:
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
