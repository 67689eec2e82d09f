package suite

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/cluster"
	"github.com/asynkron/protoactor-go/cluster/identitylookup/disthash"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/vatwork/vatwork/bench/systems"
)

// grainSystem is the name of protoactor-go in rows.
const grainSystem = systems.Protoactor

// grains are nodes of protoactor-go. All are in one process, and connect over loopback.
type grains struct {
	members cluster.Members
	nodes   []*cluster.Cluster // The last one is the client.
	called  atomic.Int64       // grains
}

// StartMember implements cluster.ClusterProvider: it tells all nodes of the new one.
func (g *grains) StartMember(c *cluster.Cluster) error {
	host, port, err := c.ActorSystem.GetHostPort()
	if err != nil {
		return err
	}
	g.members = append(g.members, &cluster.Member{Id: c.ActorSystem.ID, Host: host, Port: int32(port), Kinds: c.GetClusterKinds()})
	g.nodes = append(g.nodes, c)
	for _, n := range g.nodes {
		n.MemberList.UpdateClusterTopology(g.members)
	}
	return nil
}

func (g *grains) StartClient(*cluster.Cluster) error { return nil }
func (g *grains) Shutdown(bool) error                { return nil }

// grainRoom is the same object as keyedRoom.
type grainRoom struct{}

func (grainRoom) Receive(c actor.Context) {
	if _, is := c.Message().(*wrapperspb.StringValue); is {
		c.Respond(wrapperspb.UInt32(0))
	}
}

// start starts a node, which also serves rooms if the given kinds have them.
func (g *grains) start(kinds ...*cluster.Kind) {
	system := actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return slog.New(slog.DiscardHandler) }))
	cluster.New(system, cluster.Configure("bench", g, disthash.New(), remote.Configure("127.0.0.1", 0), cluster.WithKinds(kinds...))).StartMember()
}

// serveGrains starts nodes that share rooms, and a client. They get a process of their own, because protoactor-go does not stop all that it starts.
func serveGrains() *grains {
	g := &grains{}
	for range keyHosts {
		g.start(cluster.NewKind("room", actor.PropsFromProducer(func() actor.Actor { return grainRoom{} })))
	}
	g.start()
	return g
}

func (g *grains) request(key string) error {
	answer, err := g.nodes[keyHosts].Request(key, "room", wrapperspb.String(""))
	if _, is := answer.(*wrapperspb.UInt32Value); !is && err == nil {
		err = fmt.Errorf("%s answers %T", grainSystem, answer)
	}
	return err
}

// Kinds of calls on grains.
const (
	heldGrain  = iota // always on the same one
	firstGrain        // each on another one, which it starts
)

// call makes the calls of an order, whose second number is their kind.
func (g *grains) call(o order) (round, error) {
	callers, kind, d, n := o[0], o[1], time.Duration(o[3]), o[4]
	x := subject{callers: callers, usage: ownUsage, op: func(context.Context) error {
		if kind == firstGrain {
			return g.request(roomKey(g.called.Add(1)))
		}
		return g.request("held")
	}}
	return x.runSlice(context.Background(), d, n)
}

// addGrains adds calls on grains of protoactor-go, and measures the memory of idle ones.
func (s *benchRun) addGrains(ctx context.Context) {
	p := s.peer(role{System: grainSystem}, 2)
	s.addMemory(grainSystem, idleByKey, "none", 1, s.cfg.Many, growth(p.memory, func() {
		for left := s.cfg.Many; left > 0; {
			left -= len(must(p.calls(64, firstGrain, 0)(ctx, time.Second, left)).Latencies)
		}
	}))
	add := func(what string, kind, callers int) {
		s.addCallers(subject{
			row:   Row{System: grainSystem, Transport: "tcp", Case: what, Processes: 1},
			usage: func() (usage, error) { return usage{}, nil }, elsewhere: p.calls(callers, kind, 0),
		}, callers)
	}
	add(callByKey, heldGrain, 1)
	add(callByKey, heldGrain, 64)
	add(firstCall, firstGrain, 1)
}
