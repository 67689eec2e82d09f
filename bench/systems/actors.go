package systems

import (
	"context"
	"fmt"

	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Runtime is an actor runtime in one process.
type Runtime interface {
	// Addr returns the address at which other runtimes of the same kind reach this one.
	Addr() string
	// Spawn starts a counter here, or at the runtime with that address unless it is "".
	Spawn(ctx context.Context, addr string) (Counter, error)
	// Ring starts a ring of actors. lap sends a message around it, and waits until it has made that many hops.
	Ring(size int) (lap func(ctx context.Context, hops int) error, err error)
	Close() error
}

// A Counter is an actor that adds up numbers.
type Counter interface {
	Add(ctx context.Context, n int) error // sends n one-way messages, each with the number 1
	Total(ctx context.Context) (uint32, error)
	Stop(ctx context.Context) error // waits until the actor has stopped
}

// Runtimes has a constructor for each actor runtime, by its name.
var Runtimes = map[string]func() (Runtime, error){Vatwork.Name: newVatRuntime, Protoactor: newProtoRuntime}

// Burst sends n one-way messages, and checks with a call that all have arrived.
func Burst(ctx context.Context, c Counter, n int) error {
	if err := c.Add(ctx, n); err != nil {
		return err
	}
	total, err := c.Total(ctx)
	if err == nil && total%uint32(n) != 0 {
		err = fmt.Errorf("the counter has %d, after bursts of %d", total, n)
	}
	return err
}

type vatRuntime struct {
	*vat.Vat
	addr string
}

func newVatRuntime() (Runtime, error) {
	v, addr, err := vatwork{}.start(TCP, vat.Config{OfferBy: func(v *vat.Vat) (ref.Object, error) {
		return wire.CountersFunc(func(context.Context) (wire.Counter, error) { return spawnCounter(v, new(counter)) }), nil
	}})
	return vatRuntime{v, addr}, err
}

func spawnCounter(v *vat.Vat, c *counter) (wire.Counter, error) {
	return vat.Spawn[wire.Counter](v, wire.CounterMethods, func() wire.CounterServer { return c })
}

func (r vatRuntime) Addr() string { return r.addr }

func (r vatRuntime) Spawn(ctx context.Context, addr string) (Counter, error) {
	if addr == "" {
		x, err := spawnCounter(r.Vat, new(counter))
		return vatCounter{r.Vat, x}, err
	}
	x := bootstrap[wire.Counters](ctx, r.Vat, addr).Spawn(ctx)
	return vatCounter{r.Vat, x}, x.Resolve(ctx)
}

func (r vatRuntime) Ring(size int) (func(context.Context, int) error, error) {
	links, done := make([]link, size), make(chan struct{})
	for i := range links {
		links[i].done = done
		x, err := spawnCounter(r.Vat, &counter{link: &links[i]})
		if err != nil {
			return nil, err
		}
		links[(i+size-1)%size].next = x
	}
	return func(ctx context.Context, hops int) error {
		if err := links[0].next.Pass(vat.OneWay(ctx), uint32(hops)); err != nil {
			return err
		}
		return awaitLap(ctx, done)
	}, nil
}

func awaitLap(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

type vatCounter struct {
	vat *vat.Vat
	x   wire.Counter
}

func (c vatCounter) Add(ctx context.Context, n int) error {
	ctx = vat.OneWay(ctx)
	for range n {
		if err := c.x.Add(ctx, 1); err != nil {
			return err
		}
	}
	return nil
}

func (c vatCounter) Total(ctx context.Context) (uint32, error) { return c.x.Total(ctx, 0) }

func (c vatCounter) Stop(ctx context.Context) error {
	defer c.x.Release()
	return vat.Stop(ctx, c.vat, c.x, nil)
}

type counter struct {
	total uint32
	*link // nil outside of a ring
}

type link struct {
	next wire.Counter
	done chan<- struct{}
}

func (c *counter) Add(_ context.Context, n uint32) error {
	c.total += n
	return nil
}

func (c *counter) Total(_ context.Context, plus uint32) (uint32, error) { return c.total + plus, nil }

func (c *counter) Pass(ctx context.Context, hops uint32) error {
	if hops > 1 {
		return c.next.Pass(vat.OneWay(ctx), hops-1)
	}
	c.done <- struct{}{}
	return nil
}
