package campaign

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	api "github.com/vatwork/vatwork/tests/campaign/campaignapi"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// revokeWithin is the 15 seconds of a revocation, and the time of a failover.
const revokeWithin = 17 * time.Second

// logins has a client call through revocable references, and revokes those during faults. The sequence of a call names its login.
//
// The nodes "front1" and "front2" check the references, and the hosts "a" and "b" run the calls, or pass them on to each other. All
// their clocks drift.
type logins struct {
	t         *testing.T
	sim       *nodetest.Simulation
	client    *vatwork.Client
	admin     *vatwork.Node // revokes links, and has no faults of its own
	pipelines bool          // Calls don't wait for their references, so the hosts pass them on.
	movedBy   time.Time     // when the latest graceful stop has to let its objects go

	mu        sync.Mutex
	isRevoked map[string]bool
	running   map[context.Context]loginCall
	started   int
	link      string // the latest one
	front     string // that checks the latest login
}

type loginCall struct {
	login string
	node  *vatwork.Node
}

var loginObjects = saved.Declare[api.Service, api.JournalState]("login")

// checkRevoke checks that no method starts, and none that is running goes on, after a revocation has returned nil.
func checkRevoke(t *testing.T, sim *nodetest.Simulation, withLinks, pipelines bool) {
	r := rand.New(rand.NewPCG(sim.Rand().Uint64(), 0))
	l := &logins{t: t, sim: sim, pipelines: pipelines, isRevoked: map[string]bool{}, running: map[context.Context]loginCall{}}
	for _, name := range []string{"a", "b", "front1", "front2"} {
		drift := []float64{-0.001, 0.001}[r.IntN(2)]
		sim.Deploy(name, func(ctx context.Context, node *vatwork.Node) error {
			machine.DriftClock(node.Vat().Logger(), drift)
			return l.serve(ctx, node, withLinks)
		})
	}
	l.admin = sim.Start("admin")
	l.client = sim.Dial("client")
	faults := revokeFaults
	if withLinks {
		faults = slices.Concat(revokeFaults, failovers)
	}
	for round, fault := range r.Perm(len(faults)) {
		login := fmt.Sprint("login", round)
		open := l.narrow
		if withLinks {
			open = l.share
		}
		load, stop := context.WithCancel(t.Context())
		service, revoke := open(load, login)
		var workers sync.WaitGroup
		for _, route := range []string{"", "a", "b", "ab", "ba"} {
			workers.Go(func() { l.use(load, service, login, route) })
		}
		time.Sleep(time.Duration(4000+r.IntN(3000)) * time.Millisecond)
		repair := faults[fault](l, []string{"a", "b"}[r.IntN(2)])
		time.Sleep(time.Duration(r.IntN(2000)) * time.Millisecond)
		l.revoke(login, fault, revoke)
		time.Sleep(3 * time.Second)
		sim.Heal()
		if repair != "" {
			sim.Restart(repair)
		}
		time.Sleep(20 * time.Second)
		stop()
		workers.Wait()
	}
	if l.started == 0 {
		t.Error("revocation: no call has run")
	}
}

func (l *logins) serve(ctx context.Context, node *vatwork.Node, withLinks bool) error {
	s := loginService{logins: l, node: node}
	if len(node.Name()) == 1 {
		return vatwork.Publish(ctx, node, node.Name(), api.NewService(s))
	}
	if !withLinks {
		return nil
	}
	open := func(context.Context, api.JournalState) (api.ServiceServer, error) { return loginFront{s}, nil }
	_, err := saved.Serve(ctx, node, saved.ServeOptions{Shared: l.sim.Database(node)}, saved.Implement(loginObjects, api.ServiceMethods, open))
	return err
}

// narrow returns the client's narrowed reference, and the function that revokes it.
func (l *logins) narrow(ctx context.Context, login string) (api.Service, func(context.Context) error) {
	l.front = "front1"
	front := l.sim.Node(l.front)
	narrowed, grant, err := vat.Narrow(ctx, front.Vat(), api.NewService(loginFront{loginService{logins: l, node: front}}))
	if err := errors.Join(err, vatwork.Publish(ctx, front, login, narrowed)); err != nil {
		l.t.Fatal(err)
	}
	service, err := vatwork.Lookup[api.Service](ctx, l.client, login)
	if err != nil {
		l.t.Fatal(err)
	}
	return service, grant.Revoke
}

// share is like narrow, for the link of a durable object.
func (l *logins) share(ctx context.Context, login string) (api.Service, func(context.Context) error) {
	if err := vat.Retry(ctx, func() error { return loginObjects.At(l.admin, login).Tell(ctx, "", 0) }); err != nil {
		l.t.Fatal(err)
	}
	link := l.link
	return saved.Live[api.Service](l.client, link), func(ctx context.Context) error { return saved.RevokeLink(ctx, l.admin, link) }
}

func (l *logins) revoke(login string, fault int, revoke func(context.Context) error) {
	ctx, cancel := context.WithTimeout(l.t.Context(), max(time.Until(l.movedBy), 0)+revokeWithin)
	defer cancel()
	if err := vat.Retry(ctx, func() error { return revoke(ctx) }); err != nil {
		l.t.Errorf("revocation: %s, fault %d: %v", login, fault, err)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.isRevoked[login] = true
	for method, call := range l.running {
		if call.login == login && method.Err() == nil && call.node.Context().Err() == nil {
			l.t.Errorf("revocation: %s, fault %d: a call wasn't canceled at %s", login, fault, call.node.Name())
		}
	}
}

// A revokeFault returns the name of a node that has to be restarted afterward, or "".
type revokeFault func(l *logins, host string) string

var revokeFaults = []revokeFault{
	func(l *logins, host string) string { l.sim.Kill(l.sim.Node(host)); l.sim.Restart(host); return "" },
	func(l *logins, host string) string { l.sim.PartitionOneWay(l.front, host); return "" },
	func(l *logins, host string) string { l.sim.PartitionOneWay(host, l.front); return "" },
	func(l *logins, host string) string { l.sim.Partition(host); l.sim.Reset(l.front); return "" }, // The host doesn't know of the reset.
	func(l *logins, _ string) string { l.sim.Partition("b"); l.sim.Kill(l.sim.Node("a")); return "a" },
	func(l *logins, host string) string { // A paused node handles no message and no timer, while its queued methods go on.
		go kernel.Of(l.sim.Node(host).Vat()).EachReference(func(kernel.Reference) bool { time.Sleep(19 * time.Second); return false })
		return ""
	},
}

// failovers move the object away from a node that can't withdraw its permits from the host.
var failovers = []revokeFault{
	func(l *logins, host string) string {
		front := l.front
		l.sim.Partition(host)
		l.sim.Kill(l.sim.Node(front))
		return front
	},
	func(l *logins, host string) string {
		front := l.front
		l.sim.PartitionOneWay(front, host)
		l.movedBy = time.Now().Add(kernel.Of(l.sim.Node(front).Vat()).Grace) // It waits for the calls that the cut has stalled.
		go l.sim.Node(front).Close()
		return front
	},
}

// use gets an object of the last node of route by way of the others, and keeps calls queued there. Without a route, it calls the service
// itself, which makes tail calls.
func (l *logins) use(ctx context.Context, service api.Service, login, route string) {
	x := api.Receiver(service)
	if route != "" {
		x = service.Elsewhere(ctx, route)
	}
	if route != "" && !l.pipelines && x.Resolve(ctx) != nil {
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
	s.mu.Lock()
	s.started++
	s.running[ctx] = loginCall{login, s.node}
	if s.isRevoked[login] && s.node.Context().Err() == nil {
		s.t.Errorf("revocation: call %d of %s has started at %s", number, login, s.node.Name())
	}
	s.mu.Unlock()
	time.Sleep(2 * time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.running, ctx)
	return number, nil
}

// A loginFront is the object behind a revocable reference.
type loginFront struct{ loginService }

// Call passes the call on to a new object of the host "a", so that calls with different logins share no queue.
func (f loginFront) Call(ctx context.Context, login string, number uint32) (uint32, error) {
	return vatwork.Find[api.Service](f.node, "a").Elsewhere(ctx, "").Call(vat.Tail(ctx), login, number)
}

// Tell grants a link.
func (f loginFront) Tell(ctx context.Context, _ string, _ uint32) error {
	link, grant := saved.Grant(ctx, "user")
	f.link, f.front = link, f.node.Name()
	return saved.Write(ctx, grant)
}

func TestRevoke(t *testing.T) {
	longtests.Extra(t)
	longtests.QuickSeeds(t, 1)
	for _, tt := range []struct {
		name                 string
		withLinks, pipelines bool
	}{{"resolved", false, false}, {"pipelined", false, true}, {"links", true, false}} {
		t.Run(tt.name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) { checkRevoke(t, sim, tt.withLinks, tt.pipelines) })
		})
	}
}
