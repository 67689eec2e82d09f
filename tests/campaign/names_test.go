package campaign

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	api "github.com/vatwork/vatwork/tests/campaign/campaignapi"
	"github.com/vatwork/vatwork/vat"
)

// This file moves names while their objects are full, and lets nodes compete for one.

const deskMailbox = 4

// A desk is a slow actor with a small mailbox.
type desk struct {
	*receiver
	news vat.Topic[uint32]
}

func (d *desk) Host(context.Context) (string, error) { return d.host.run, nil }

func (d *desk) Subscribe(ctx context.Context, l api.Listener) error {
	defer l.Release()
	return d.news.Subscribe(ctx, l.Tick)
}

// openDesk spawns a desk, and publishes it. stop must be called even after an error.
func (h *host) openDesk(ctx context.Context, names ...string) (stop func(), err error) {
	x, err := vat.Spawn[api.Desk](h.node.Vat(), api.DeskMethods, func() api.DeskServer {
		d := &desk{receiver: &receiver{host: h, work: 150 * time.Millisecond}, news: vat.Topic[uint32]{Keep: 1}}
		d.news.Publish(1)
		return d
	}, vat.Admitting(actors.Admission{Calls: deskMailbox}))
	if err != nil {
		return func() {}, err
	}
	for _, name := range names {
		err = errors.Join(err, vatwork.Publish(ctx, h.node, name, x))
	}
	return func() {
		_ = vat.Stop(h.t.Context(), h.node.Vat(), x, nil) // It fails if the node has stopped.
		x.Release()
	}, err
}

// listen returns when a subscription has got its first value. ended gets the error that ends it later.
func listen(ctx context.Context, subscribe func(context.Context, api.Listener) error) (ended <-chan error, _ error) {
	result := make(chan error, 1)
	silence, heard := context.WithCancel(context.Background())
	go func() {
		listener := api.ListenerFunc(func(context.Context, uint32) error { heard(); return nil })
		defer listener.Release()
		result <- subscribe(ctx, listener)
	}()
	select {
	case <-silence.Done():
		return result, nil
	case err := <-result:
		return nil, fmt.Errorf("the subscription has ended: %w", err)
	}
}

// move gives one of a desk's two names to a new desk, while calls by that name keep its mailbox full. They stay in order,
// and only the subscription by that name ends.
func (c *caller) move(ctx context.Context, r *rand.Rand) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	name := strings.ReplaceAll(c.unique("desk"), " ", "-")
	stopFormer, err := c.front.openDesk(ctx, name, name+"-alias")
	defer stopFormer()
	if err != nil {
		return err
	}
	moving, staying := vatwork.Find[api.Desk](c.at, name), vatwork.Find[api.Desk](c.at, name+"-alias")
	defer moving.Release()
	defer staying.Release()
	moved, err := listen(ctx, moving.Subscribe)
	if err != nil {
		return err
	}
	disturbed, err := listen(ctx, staying.Subscribe)
	if err != nil {
		return err
	}

	filled := make(chan error, 1)
	go func() { filled <- c.keepFull(ctx, api.Receiver(moving)) }()
	time.Sleep(pause(r))
	stopNext, err := c.front.openDesk(c.t.Context(), name)
	defer stopNext()
	if err := errors.Join(err, <-filled); err != nil {
		return err
	}
	<-moved
	if len(disturbed) > 0 && c.isGraceful && c.isLasting {
		c.fail("names", "the move of %s has ended a subscription of %s by another name: %v", name, c.name, <-disturbed)
	}
	return nil
}

// keepFull has as many calls in flight as a desk admits, for a while.
func (c *caller) keepFull(ctx context.Context, to api.Receiver) (err error) {
	sequence := c.unique("move from " + c.name)
	if !c.isGraceful { // A fault makes the former host look stuck, and then new calls go ahead.
		sequence = unordered + sequence
	}
	var waits []func() error
	for number := uint32(1); number <= 2*deskMailbox && err == nil; number++ {
		waits = append(waits, vat.Start(ctx, func(ctx context.Context) error { return c.call(ctx, to, sequence, number) }))
		if len(waits) == deskMailbox {
			err, waits = waits[0](), waits[1:]
		}
	}
	for _, wait := range waits {
		err = errors.Join(err, wait())
	}
	return err
}

// contested is a name that each deployed node tries to publish.
const contested = "leader"

// compete publishes the contested name whenever it can, and stops the actor after a while. Once the faults are over, the
// last actor stays.
func (c *campaign) compete(h *host, r *rand.Rand) {
	ctx := h.node.Context()
	for {
		stop, err := h.openDesk(ctx, contested)
		term := time.Duration(1+r.IntN(8)) * time.Second
		if err == nil {
			term *= 5
		}
		if !clock.Sleep(ctx, term) || c.isCalm.Load() {
			context.AfterFunc(ctx, stop)
			return
		}
		stop()
	}
}

// checkOneHolder lets all nodes try the contested name once more, and checks that all callers then reach the same one.
func (c *campaign) checkOneHolder() {
	for _, name := range c.deployed {
		h := &host{ledger: c.ledger, node: c.sim.Node(name), run: name}
		stop, _ := h.openDesk(c.t.Context(), contested) // It fails for all but one.
		defer stop()
	}
	c.eventually("names", func() string {
		callersByHost := map[string][]string{}
		for _, from := range c.runningCallers() {
			host, err := from.holder()
			if err != nil {
				return fmt.Sprintf("%s can't reach %q: %v", from.name, contested, err)
			}
			callersByHost[host] = append(callersByHost[host], from.name)
		}
		if len(callersByHost) > 1 {
			return fmt.Sprintf("%q has several holders, with these callers: %v", contested, callersByHost)
		}
		return ""
	})
}

func (c *caller) holder() (string, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	x := vatwork.Find[api.Desk](c.at, contested)
	defer x.Release()
	return x.Host(ctx)
}

// checkQuiet checks that an idle cluster makes only a few calls, such as long polls.
func (c *campaign) checkQuiet() {
	const period, mostPerVat = 2 * time.Second, 20
	c.sim.Degrade(0, 10*time.Millisecond) // An endless exchange would otherwise take very long to simulate.
	defer c.sim.Heal()
	callers := c.runningCallers()
	count := func() (calls int) {
		for _, from := range callers {
			for _, s := range from.at.Vat().Sessions() {
				calls += int(s.Sent)
			}
		}
		return calls
	}
	c.eventually("quiet", func() string {
		before := count()
		time.Sleep(period)
		calls := count() - before
		if calls < 0 || calls > mostPerVat*len(callers) { // It is negative if a session has ended.
			return fmt.Sprintf("the idle cluster makes %d calls in %v", calls, period)
		}
		return ""
	})
}
