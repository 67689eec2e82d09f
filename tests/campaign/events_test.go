package campaign

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	api "github.com/vatwork/vatwork/tests/campaign/campaignapi"
)

// This file has what happens to the cluster, beside Simulation.Chaos.

func (c *campaign) deploy(name string, s settings) {
	c.sim.Deploy(name, func(ctx context.Context, node *vatwork.Node) error {
		machine.SkewClock(node.Vat().Logger(), s.clockAhead)
		return c.serve(ctx, node)
	}, s.ofNode)
}

// restartNodes restarts nodes gracefully, at times several at once, and while another node joins and leaves.
func (c *campaign) restartNodes(r *rand.Rand, d time.Duration) {
	c.sim.Degrade(0, time.Duration(r.IntN(3))*25*time.Millisecond) // widens the races
	defer c.sim.Heal()
	var restarts sync.WaitGroup
	hasVisitor := false
	for end := time.Now().Add(d / 2); time.Now().Before(end); time.Sleep(time.Duration(r.Int64N(int64(10*time.Millisecond) << r.IntN(11)))) {
		name := c.deployed[r.IntN(len(c.deployed))]
		restarts.Go(func() { c.restart(name) })
		if r.IntN(4) == 0 {
			c.runJob(randomSettings(r))
		}
		if !hasVisitor && r.IntN(4) == 0 {
			hasVisitor = true
			c.deploy("visitor", randomSettings(r))
			stay := 20 * pause(r)
			restarts.Go(func() { c.stopAfter("visitor", stay) })
		}
		if r.IntN(3) != 0 {
			restarts.Wait()
		}
	}
	restarts.Wait()
}

func (c *campaign) stopAfter(name string, d time.Duration) {
	time.Sleep(d)
	began := time.Now()
	if err := c.sim.Node(name).Close(); err != nil && !c.wasOutageSince(began) {
		c.fail("graceful stop", "%s: %v", name, err)
	}
}

func (c *campaign) restart(name string) {
	c.locked(func() { c.restarting[name]++ })
	stopping, began := c.sim.Node(name), time.Now()
	c.sim.Restart(name)
	if err := stopping.Close(); err != nil && !c.wasOutageSince(began) {
		c.fail("graceful stop", "%s: %v", name, err)
	}
	c.locked(func() {
		if len(c.restarting) == len(c.deployed) {
			c.outageEnd = time.Now()
		}
		if c.restarting[name]--; c.restarting[name] == 0 {
			delete(c.restarting, name)
		}
	})
}

// wasOutageSince reports whether all deployed nodes were restarting at once, at some time after began.
func (c *campaign) wasOutageSince(began time.Time) (was bool) {
	c.locked(func() { was = len(c.restarting) == len(c.deployed) || !c.outageEnd.Before(began) })
	return was
}

// runJob runs a client that sends messages and closes.
func (c *campaign) runJob(s settings) {
	name := strings.ReplaceAll(c.unique("job"), " ", "")
	client := c.sim.Dial(name, s.ofClient, func(cfg *vatwork.ClientConfig) { cfg.Grace = patience })
	job := c.newCaller(name, client, false)
	c.locked(func() { c.allRuns = append(c.allRuns, job) })
	job.sendLastMessages()
	if err := client.Close(); err != nil {
		c.fail("graceful stop", "%s: %v", name, err)
	}
}

// pileUp begins a few events within milliseconds of each other, which Chaos rarely does.
func (c *campaign) pileUp(r *rand.Rand) {
	var restarts sync.WaitGroup
	for _, i := range r.Perm(len(c.deployed)) {
		switch name := c.deployed[i]; r.IntN(5) {
		case 0:
			c.sim.Reset(name)
		case 1:
			c.sim.Partition(name)
		case 2:
			c.sim.Kill(c.sim.Node(name))
			fallthrough
		default:
			restarts.Go(func() { c.sim.Restart(name) })
		}
		time.Sleep(pause(r))
	}
	c.sim.Heal()
	restarts.Wait()
}

// isolate cuts a node off for long enough that both sides publish the contested name. Members and clients have to notice
// meanwhile, although they only listen.
func (c *campaign) isolate(name string) {
	const length = 25 * time.Second
	ctx, cancel := context.WithCancel(c.t.Context())
	defer cancel()
	ends := map[string]<-chan error{}
	for _, from := range c.callers {
		service := vatwork.Find[api.Service](from.at, "service-"+name)
		defer service.Release()
		ended, err := listen(ctx, service.Subscribe)
		if err == nil { // Otherwise an earlier fault has ended it.
			ends[from.name] = ended
		}
	}
	time.Sleep(100 * time.Millisecond) // until the subscribers have answered
	c.sim.Partition(name)
	defer c.sim.Heal()
	time.Sleep(length)
	for from, ended := range ends {
		if len(ended) == 0 {
			c.fail("failure detection", "%s still listens to %s, which has been cut off for %v", from, name, length)
		}
	}
}
