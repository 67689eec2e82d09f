package campaign

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/vatwork/vatwork"
	api "github.com/vatwork/vatwork/tests/campaign/campaignapi"
	"github.com/vatwork/vatwork/vat"
)

// This file cuts the link between one caller and one node, while the workers run, and measures how long each kind of call waits.

// The longest that a call waits because of a cut link.
const (
	firstWait = 15 * time.Second // if it wasn't sent over the link
	laterWait = 3 * time.Second  // once a call has waited
	lostWait  = 65 * time.Second // if it was sent over the link, and so fails
)

// untilSilent is how long a peer takes to count as silent after its last answer, with a margin.
const untilSilent = 7 * time.Second

// cutLength is the longest cut. It outlasts the connection, and a failed dial after that.
const cutLength = 90 * time.Second

// An endpoint is the object beyond the cut link. Unlike a service, it never restarts.
type endpoint struct {
	api.ServiceServer
	receiver *receiver
}

func (e endpoint) Call(ctx context.Context, sequence string, number uint32) (uint32, error) {
	return e.receiver.Call(ctx, sequence, number)
}

func (e endpoint) Tell(ctx context.Context, sequence string, number uint32) error {
	return e.receiver.Tell(ctx, sequence, number)
}

func (e endpoint) Child(ctx context.Context) (api.Receiver, error) {
	return vat.Give(ctx, api.NewReceiver(&receiver{host: e.receiver.host})), nil
}

func (e endpoint) Forward(ctx context.Context, to api.Receiver, sequence string, number uint32) error {
	vat.Go(ctx)
	defer to.Release()
	_, err := to.Call(ctx, sequence, number)
	return err
}

// An introducer hands an endpoint off, and makes tail calls to it.
type introducer struct {
	api.ServiceServer
	endpoint api.Service
}

func (i introducer) Elsewhere(context.Context, string) (api.Receiver, error) {
	return api.Receiver(i.endpoint), nil
}

func (i introducer) Call(ctx context.Context, sequence string, number uint32) (uint32, error) {
	return i.endpoint.Call(vat.Tail(ctx), sequence, number)
}

func (i introducer) Child(ctx context.Context) (api.Receiver, error) {
	return i.endpoint.Child(vat.Tail(ctx)), nil
}

// A detour is a kind of call that can go through an introducer.
type detour struct {
	name string
	run  func(c *caller, ctx context.Context, r *rand.Rand, via api.Service) error
}

var detours = []detour{
	{"handoff", func(c *caller, ctx context.Context, r *rand.Rand, via api.Service) error {
		return c.resolveAndCall(ctx, r, via.Elsewhere(ctx, ""))
	}},
	{"pipelined calls", func(c *caller, ctx context.Context, r *rand.Rand, via api.Service) error {
		x := via.Elsewhere(ctx, "")
		defer x.Release()
		return c.burst(ctx, r, x, "pipelined around a cut")
	}},
	{"tail call", func(c *caller, ctx context.Context, _ *rand.Rand, via api.Service) error {
		return c.call(ctx, api.Receiver(via), c.unique("tail call around a cut"), 1)
	}},
	{"tail call with a reference", func(c *caller, ctx context.Context, r *rand.Rand, via api.Service) error {
		return c.resolveAndCall(ctx, r, via.Child(ctx))
	}},
	{"callback", func(c *caller, ctx context.Context, _ *rand.Rand, via api.Service) error {
		x, me := via.Elsewhere(ctx, ""), api.NewReceiver(&receiver{host: &host{ledger: c.ledger, run: c.name}})
		defer x.Release()
		defer me.Release()
		return api.Service(x).Forward(ctx, me, c.unique("callback around a cut"), 1)
	}},
}

// resolveAndCall waits for the handoff of x, calls it, and releases it.
func (c *caller) resolveAndCall(ctx context.Context, r *rand.Rand, x api.Receiver) error {
	defer x.Release()
	if err := x.Resolve(ctx); err != nil {
		return err
	}
	return c.burst(ctx, r, x, "handoff around a cut")
}

// cutLink drops the packets between a caller that never stops and a deployed node, in one direction or both. Another node introduces them.
func (c *campaign) cutLink(r *rand.Rand) {
	ctx, from := c.t.Context(), c.callers[r.IntN(len(c.callers))]
	nodes := r.Perm(len(c.deployed))
	to := c.deployed[nodes[0]]
	via := c.startIntroducer(from, c.deployed[nodes[1]], to)
	defer via.Release()
	held := via.Elsewhere(ctx, "")
	defer held.Release()
	if err := held.Resolve(ctx); err != nil {
		c.t.Fatal(err)
	}

	links := [][2]string{{from.name, to}, {to, from.name}}
	links = [][][2]string{links[:1], links, links[1:]}[r.IntN(3)]
	for _, link := range links {
		c.sim.PartitionOneWay(link[0], link[1])
	}
	end := time.Now().Add(cutLength >> r.IntN(3))
	time.Sleep(3 * time.Second)

	var lost sync.WaitGroup
	defer lost.Wait()
	defer c.sim.Heal()
	lost.Go(func() {
		c.timed("a call on a direct reference", lostWait, func() error {
			return ignoreExpected(from.call(ctx, held, c.unique("direct call over a cut"), 1))
		})
	})

	// The first calls can follow their Accepts into the cut, and fail. They make each end notice that the other is silent.
	for _, d := range detours {
		r := rand.New(rand.NewPCG(r.Uint64(), 0))
		lost.Go(func() {
			c.timed("the first "+d.name, lostWait, func() error { return ignoreExpected(d.run(from, ctx, r, via)) })
		})
	}
	earliest := time.Now().Add(untilSilent)
	c.timed("a handoff without calls", firstWait, func() error { // Returns that still arrive over a one-way cut postpone the silence.
		x := via.Elsewhere(ctx, "")
		defer x.Release()
		return x.Resolve(ctx)
	})
	time.Sleep(time.Until(earliest))

	for limit := firstWait; time.Now().Before(end); limit = laterWait {
		_ = inParallel(r, len(detours), func(i int, r *rand.Rand) error {
			c.timed(detours[i].name, limit, func() error { return detours[i].run(from, ctx, r, via) })
			return nil
		})
		time.Sleep(min(time.Until(end), time.Duration(r.Int64N(int64(20*time.Second)))))
	}
}

func ignoreExpected(err error) error {
	if err != nil && isExpected(err) {
		return nil
	}
	return err
}

// startIntroducer puts an endpoint on one node and its introducer on another, and returns from's reference to the latter.
func (c *campaign) startIntroducer(from *caller, introducerNode, endpointNode string) api.Service {
	ctx, near, far := c.t.Context(), c.sim.Node(introducerNode), c.sim.Node(endpointNode)
	e := api.NewService(endpoint{receiver: &receiver{host: &host{ledger: c.ledger, run: endpointNode}}})
	published := vatwork.Publish(ctx, far, "endpoint", e)
	e, found := vatwork.Lookup[api.Service](ctx, near, "endpoint")
	if err := errors.Join(published, found, vatwork.Publish(ctx, near, "introducer", api.NewService(introducer{endpoint: e}))); err != nil {
		c.t.Fatal(err)
	}
	via, err := vatwork.Lookup[api.Service](ctx, from.at, "introducer")
	if err != nil {
		c.t.Fatal(err)
	}
	return via
}

// timed checks that f succeeds within limit.
func (c *campaign) timed(what string, limit time.Duration, f func() error) {
	began := time.Now()
	err := f()
	if waited := time.Since(began); err != nil || waited > limit {
		c.fail("cut link", "%s has waited %v, want at most %v: %v", what, waited, limit, err)
	}
}
