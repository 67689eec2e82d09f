package benchmark

import (
	"context"
	"errors"
	"fmt"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A Helper plays the introducer or the host for another member. It implements MemberServer.
type Helper struct {
	Vat      func() *vat.Vat
	IsMember func() bool // reports whether the caller is a member

	// Bytes returns the node's network traffic so far. If it is nil, the node doesn't report its usage.
	Bytes func() uint64
}

// stock is the number of objects that a broker hands off in turn.
const stock = 256

var errNoMember = errors.New("only members may run benchmarks")

func (h Helper) NewTarget(ctx context.Context) (Target, error) {
	if !h.IsMember() {
		return Target{}, errNoMember
	}
	return target{}.Next(ctx)
}

func (h Helper) NewActor(ctx context.Context) (Target, error) {
	if !h.IsMember() {
		return Target{}, errNoMember
	}
	// The mailbox has room for all callers. Otherwise its limit would end a sweep before the nodes are saturated.
	x, err := vat.SpawnActor[Target](h.Vat(), TargetMethods, func(context.Context, vat.Actor) (TargetServer, error) {
		return target{}, nil
	}, vat.Admitting(actors.Admission{Calls: MaxCallers}))
	return vat.Give(ctx, x), err
}

type target struct{}

func (target) Echo(_ context.Context, data []byte) ([]byte, error) { return data, nil }
func (target) Next(ctx context.Context) (Target, error) {
	return vat.Give(ctx, NewTarget(target{})), nil
}

func (h Helper) NewBroker(ctx context.Context, host string) (Broker, error) {
	if !h.IsMember() {
		return Broker{}, errNoMember
	}
	vat.Go(ctx)
	b := &broker{vat: h.Vat()}
	b.host = vat.Bootstrap[Member](ctx, b.vat, transport.VatID(host))
	for range stock {
		b.targets = append(b.targets, b.host.NewTarget(ctx))
	}
	for _, x := range b.targets {
		if err := x.Resolve(ctx); err != nil {
			b.Shutdown()
			return Broker{}, fmt.Errorf("the host: %w", err)
		}
	}
	return vat.Give(ctx, NewBroker(b)), nil
}

type broker struct {
	vat     *vat.Vat
	host    Member
	actor   Target // spawned on first use
	targets []Target
	proxies [stock]Target // a relay for each target, created on first use
	relays  []*kernel.Relay
	next    uint32
}

func (b *broker) Get(context.Context) (Target, uint32, error) {
	b.next = (b.next + 1) % stock
	return b.targets[b.next], b.next, nil
}

// Proxy reuses its relays. Creating one for each reference would make the proxy look more expensive than it has to be.
func (b *broker) Proxy(context.Context) (Target, error) {
	b.next = (b.next + 1) % stock
	if b.proxies[b.next] == (Target{}) {
		// With a context, results come back through the relay, as they do through a vine.
		x, relay := kernel.Of(b.vat).Relays.New(kernel.RelayConfig{Context: context.Background()})
		relay.Connect(b.targets[b.next].Ref)
		b.proxies[b.next], b.relays = kernel.As[Target](b.vat, x), append(b.relays, relay)
	}
	return b.proxies[b.next], nil
}

func (b *broker) Actor(ctx context.Context) (Target, error) {
	if b.actor == (Target{}) {
		x := b.host.NewActor(ctx)
		if err := x.Resolve(ctx); err != nil {
			x.Release()
			return Target{}, fmt.Errorf("the host: %w", err)
		}
		b.actor = x
	}
	return b.actor, nil
}

func (b *broker) Shutdown() {
	b.host.Release()
	b.actor.Release()
	for _, relay := range b.relays {
		relay.End(errors.New("the benchmark has ended")) // Until then, it keeps its target.
	}
	for i, x := range b.targets {
		b.proxies[i].Release()
		x.Release()
	}
}
