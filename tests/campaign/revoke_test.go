package campaign

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	api "github.com/vatwork/vatwork/tests/campaign/campaignapi"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

const revokeWithin = 15 * time.Second

// logins has a client use references that have come through narrowed ones, and revokes those during faults. The sequence of a call names its
// login.
type logins struct {
	t     *testing.T
	sim   *nodetest.Simulation
	hosts []string

	mu        sync.Mutex
	isRevoked map[string]bool
	ran       int
}

// checkRevoke checks that no method starts, and none that is running goes on, after Revoke has returned nil. With pipelines,
// the hosts pass calls on to each other, so Revoke has to wait for those that are lost.
func checkRevoke(t *testing.T, sim *nodetest.Simulation, pipelines bool) {
	ctx, r := t.Context(), rand.New(rand.NewPCG(sim.Rand().Uint64(), 0))
	l := &logins{t: t, sim: sim, hosts: []string{"a", "b"}, isRevoked: map[string]bool{}}
	for _, name := range l.hosts {
		sim.Deploy(name, func(ctx context.Context, node *vatwork.Node) error {
			return vatwork.Publish(ctx, node, name, api.NewService(loginService{logins: l, node: node}))
		})
	}
	broker := sim.Start("broker")
	client := sim.Dial("client")
	for round, fault := range r.Perm(len(revokeFaults)) {
		login := string(rune('A' + round))
		narrowed, grant, err := vat.Narrow(ctx, broker.Vat(), api.NewService(loginService{logins: l, node: broker}))
		if err == nil {
			err = vatwork.Publish(ctx, broker, login, narrowed)
		}
		if err != nil {
			t.Fatal(err)
		}
		load, stop := context.WithCancel(ctx)
		var workers sync.WaitGroup
		for _, route := range []string{"a", "b", "ab", "ba"} {
			workers.Go(func() { l.use(load, client, login, route, pipelines) })
		}
		time.Sleep(time.Duration(r.IntN(3000)) * time.Millisecond)
		revokeFaults[fault](l, l.hosts[r.IntN(len(l.hosts))])
		time.Sleep(time.Duration(r.IntN(3000)) * time.Millisecond)

		began := time.Now()
		err = vat.Retry(ctx, func() error { return grant.Revoke(ctx) })
		if took := time.Since(began); err != nil || took > revokeWithin {
			t.Errorf("revocation: login %s: %v after %v", login, err, took)
		}
		l.mu.Lock()
		l.isRevoked[login] = err == nil
		l.mu.Unlock()
		time.Sleep(3 * time.Second)
		sim.Heal()
		time.Sleep(20 * time.Second)
		stop()
		workers.Wait()
	}
	if l.ran == 0 {
		t.Error("revocation: no call has run")
	}
}

var revokeFaults = []func(l *logins, host string){
	func(l *logins, host string) { l.sim.Kill(l.sim.Node(host)); l.sim.Restart(host) },
	func(l *logins, host string) { l.sim.PartitionOneWay("broker", host) },
	func(l *logins, host string) { l.sim.PartitionOneWay(host, "broker") },
	func(l *logins, _ string) { l.sim.Partition("broker"); l.sim.Reset("broker") }, // Only the broker knows that its sessions are lost.
	func(l *logins, host string) { // A paused node handles no message and no timer, while its queued methods go on.
		go kernel.Of(l.sim.Node(host).Vat()).EachReference(func(kernel.Reference) bool { time.Sleep(19 * time.Second); return false })
	},
}

// use gets an object of the last node of route by way of the others, and keeps calls queued there.
func (l *logins) use(ctx context.Context, client *vatwork.Client, login, route string, pipelines bool) {
	service, err := vatwork.Lookup[api.Service](ctx, client, login)
	if err != nil {
		return
	}
	x := service.Elsewhere(ctx, route)
	if !pipelines && x.Resolve(ctx) != nil {
		return
	}
	var calls sync.WaitGroup
	for i := uint32(0); ctx.Err() == nil; i++ {
		calls.Go(func() { _, _ = x.Call(ctx, login, i) })
		time.Sleep(500 * time.Millisecond)
	}
	calls.Wait()
}

type loginService struct {
	api.ServiceServer
	*logins
	node *vatwork.Node
}

func (s loginService) Elsewhere(ctx context.Context, route string) (api.Receiver, error) {
	if route == "" {
		return vat.Give(ctx, api.NewReceiver(s)), nil
	}
	next := vat.Give(ctx, vatwork.Find[api.Service](s.node, route[:1]))
	return vat.Give(ctx, next.Elsewhere(ctx, route[1:])), nil
}

// Call is slower than its callers, so its queue grows.
func (s loginService) Call(ctx context.Context, login string, number uint32) (uint32, error) {
	isRevoked := func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ran++
		return s.isRevoked[login] && s.node.Context().Err() == nil
	}
	if isRevoked() {
		s.t.Errorf("revocation: call %d of login %s has started at %s", number, login, s.node.Name())
	}
	time.Sleep(2 * time.Second)
	if isRevoked() && ctx.Err() == nil {
		s.t.Errorf("revocation: call %d of login %s wasn't canceled at %s", number, login, s.node.Name())
	}
	return number, nil
}

func TestRevoke(t *testing.T) {
	longtests.Extra(t)
	longtests.QuickSeeds(t, 1)
	for name, pipelines := range map[string]bool{"resolved": false, "pipelined": true} {
		t.Run(name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) { checkRevoke(t, sim, pipelines) })
		})
	}
}
