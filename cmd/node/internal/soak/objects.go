package soak

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/party"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// panicArg is an argument that makes an object panic.
const panicArg = "panic"

// host is the bootstrap object of each vat. It plays Bob and Carol of package threeparty.
type host struct {
	p   *player
	bla party.CapBla
}

func (p *player) serve(v *vat.Vat) (ref.Object, error) {
	bla, err := vat.Spawn[party.CapBla](v, party.CapBlaMethods, func() party.CapBlaServer { return capBla{p} },
		vat.Supervised(actors.Policy{Restarts: 1 << 30, Backoff: time.Millisecond, MaxBackoff: time.Millisecond}))
	h := &host{p, bla}
	p.self = ref.New(party.CarolAPIMethods(party.BobAPIMethods(nil, h), h), h)
	return p.self, err
}

func (h *host) CapBla(context.Context) (party.CapBla, error) { return h.bla, nil }

// Foo returns a capability of a random vat, or a promise for it.
func (h *host) Foo(ctx context.Context) (party.CapBla, error) {
	vat.Go(ctx)
	carol := anyOf(names)
	if rand.IntN(2) == 0 {
		return h.p.fetch(ctx, carol)
	}
	promise, resolver := vat.NewPromise[party.CapBla](h.p.vat)
	time.AfterFunc(time.Duration(rand.IntN(3000))*time.Microsecond, func() {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if bla, err := h.p.fetch(ctx, carol); err != nil {
			resolver.Reject(err)
		} else {
			resolver.Fulfill(bla)
		}
	})
	return promise, nil
}

// fetch returns the capability that a vat hosts.
func (p *player) fetch(ctx context.Context, name string) (party.CapBla, error) {
	carol, release := p.bootstrap(ctx, name)
	defer release()
	bla := party.CarolAPI{Ref: carol}.CapBla(ctx)
	return bla, bla.Resolve(ctx)
}

type capBla struct{ p *player }

func (c capBla) Bar(_ context.Context, arg string) (party.CapBar, error) {
	if arg == panicArg {
		panic("it was told to")
	}
	return party.NewCapBar(&capBar{p: c.p, arg: arg}), nil
}

// capBar checks that its numbered calls arrive in order, and only once.
type capBar struct {
	p    *player
	arg  string
	last atomic.Int64
}

func (c *capBar) Creek(_ context.Context, arg string) (string, error) {
	n, err := strconv.ParseInt(arg, 10, 64)
	if err != nil {
		return "", err
	}
	c.arrived(n)
	return answer(arg, c.arg), nil
}

// arrived checks the number of a call.
func (c *capBar) arrived(n int64) {
	if before := c.last.Swap(n); before >= n {
		c.p.violated("call %d arrived after %d", n, before)
	}
}

func answer(creek, bar string) string { return fmt.Sprintf("%s of %s", creek, bar) }
