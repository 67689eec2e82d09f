package systems

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// Protoactor is the name of protoactor-go in reports.
const Protoactor = "protoactor-go"

// The messages of a counter. Each has one number.
type (
	addMessage   = wrapperspb.UInt32Value
	totalMessage = wrapperspb.Int32Value
	passMessage  = wrapperspb.UInt64Value
)

const protoTimeout = 30 * time.Second

type protoRuntime struct {
	system  *actor.ActorSystem
	remote  *remote.Remote
	counter *actor.Props
}

func newProtoRuntime() (Runtime, error) {
	system := actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return slog.New(slog.DiscardHandler) }))
	r := protoRuntime{system, remote.NewRemote(system, remote.Configure("127.0.0.1", 0)), actor.PropsFromProducer(func() actor.Actor { return new(protoActor) })}
	r.remote.Register("counter", r.counter)
	r.remote.Start()
	return r, nil
}

func (r protoRuntime) Addr() string { return r.system.Address() }

// Close stops the server. protoactor-go doesn't stop its connections, so runtimes that have any get processes of their own.
func (r protoRuntime) Close() error {
	r.remote.Shutdown(false)
	return nil
}

func (r protoRuntime) Spawn(_ context.Context, addr string) (Counter, error) {
	if addr == "" {
		return protoCounter{r.system.Root, r.system.Root.Spawn(r.counter)}, nil
	}
	spawned, err := r.remote.Spawn(addr, "counter", protoTimeout)
	return protoCounter{r.system.Root, spawned.GetPid()}, err
}

func (r protoRuntime) Ring(size int) (func(context.Context, int) error, error) {
	links, done := make([]protoLink, size), make(chan struct{})
	for i := range links {
		links[i].done = done
		links[(i+size-1)%size].next = r.system.Root.Spawn(actor.PropsFromProducer(func() actor.Actor { return &protoActor{protoLink: &links[i]} }))
	}
	return func(ctx context.Context, hops int) error {
		r.system.Root.Send(links[0].next, &passMessage{Value: uint64(hops)})
		return awaitLap(ctx, done)
	}, nil
}

type protoCounter struct {
	root *actor.RootContext
	pid  *actor.PID
}

func (c protoCounter) Add(_ context.Context, n int) error {
	for range n {
		c.root.Send(c.pid, &addMessage{Value: 1})
	}
	return nil
}

func (c protoCounter) Total(context.Context) (uint32, error) {
	answer, err := c.root.RequestFuture(c.pid, &totalMessage{}, protoTimeout).Result()
	total, ok := answer.(*addMessage)
	if !ok && err == nil {
		err = fmt.Errorf("%s answers %T", Protoactor, answer)
	}
	return total.GetValue(), err
}

func (c protoCounter) Stop(context.Context) error { return c.root.StopFuture(c.pid).Wait() }

type protoActor struct {
	total      uint32
	*protoLink // nil outside of a ring
}

type protoLink struct {
	next *actor.PID
	done chan<- struct{}
}

func (a *protoActor) Receive(c actor.Context) {
	switch m := c.Message().(type) {
	case *addMessage:
		a.total += m.Value
	case *totalMessage:
		c.Respond(&addMessage{Value: a.total + uint32(m.Value)})
	case *passMessage:
		if m.Value > 1 {
			c.Send(a.next, &passMessage{Value: m.Value - 1})
		} else {
			a.done <- struct{}{}
		}
	}
}
