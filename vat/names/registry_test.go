package names

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/api/directoryapi"
)

// All nodes find an object that was published at one node, until it is withdrawn.
func TestPublishAndLookup(t *testing.T) {
	tc := newTestCluster(t, "a", "b", "c")
	p := tc.publish(tc.own("a"), "greeter", tc.nodes["a"].object(t))
	for _, name := range []string{"a", "b", "c"} {
		tc.wantGreeting(tc.own(name), "greeter", "a")
		if r := tc.known(name, "greeter"); r.State != Live || r.Holder != id("a") || r.Publisher != id("a") {
			t.Errorf("known(%q, greeter) = %+v, want a live name of node a", name, r)
		}
		if all := tc.nodes[name].registry.List(t.Context()); len(all) != 1 || all[0].Name != "greeter" {
			t.Errorf("List at %s = %+v, want greeter", name, all)
		}
	}
	if err := p.Withdraw(t.Context()); err != nil {
		t.Fatal(err)
	}
	if why, err := p.Ended(t.Context()); err != nil || why != "withdrawn" {
		t.Errorf("ended = %q, %v; want withdrawn", why, err)
	}
	for _, name := range []string{"a", "b", "c"} {
		eventually(t, name+" still knows a name that is withdrawn", func() bool { return tc.known(name, "greeter").State == Absent })
		_, err := greet(t.Context(), tc.own(name), "greeter")
		wantError(t, err, exc.Failed, "no such name")
	}
}

// After a look-up, calls soon go straight to the host of the capability. So they still work after the nodes in
// between have closed.
func TestLookupHandedOff(t *testing.T) {
	for _, host := range []string{"b", "h"} {
		t.Run(host, func(t *testing.T) {
			tc := newTestCluster(t, "a", "b")
			tc.guest("guest")
			tc.guest("h")
			publisher := tc.own("b")
			if host == "h" {
				publisher = tc.at("h", "b")
			}
			tc.publish(publisher, "greeter", tc.nodes[host].object(t))
			d := tc.at("guest", "a")
			c, err := Lookup[capnp.Client](t.Context(), d, "greeter")
			if err != nil {
				t.Fatal(err)
			}
			defer c.Release()
			want := "hello you, from " + host
			if got := say(t, c); got != want {
				t.Errorf("greeting = %q, want %q", got, want)
			}
			eventually(t, "the capability is not handed off", func() bool { return tc.nodes["guest"].vat.Handoffs().Accepted > 0 })
			for _, between := range []string{"a", "b"} {
				if between != host {
					tc.nodes[between].close()
				}
			}
			if got := say(t, c); got != want {
				t.Errorf("greeting without the nodes in between = %q, want %q", got, want)
			}
		})
	}
}

// Only the publisher of a name can replace it.
func TestPublisherAlone(t *testing.T) {
	tc := newTestCluster(t, "a", "b")
	x, y := tc.guest("x"), tc.guest("y")
	tc.publish(tc.at("x", "a"), "n", x.object(t))
	_, err := publish(t.Context(), tc.at("y", "a"), "n", y.object(t))
	wantError(t, err, exc.Failed, "only this publisher can replace it")
	_, err = publish(t.Context(), tc.own("a"), "n", tc.nodes["a"].object(t))
	wantError(t, err, exc.Failed, "only this publisher can replace it")
	_, err = publish(t.Context(), tc.own("b"), "n", tc.nodes["b"].object(t))
	wantError(t, err, exc.Failed, "held at node a, published by x")
	tc.wantGreeting(tc.own("b"), "n", "x")

	other := tc.guest("other")
	tc.publish(tc.at("x", "a"), "n", other.object(t)) // an object of another host
	tc.wantGreeting(tc.own("b"), "n", "other")
	if err := claimAs(tc, "x", "a", "m"); err == nil {
		t.Error("Claim by a vat that is no member succeeds")
	}
}

func claimAs(tc *testCluster, guest, host, name string) error {
	d, release := tc.at(guest, host).borrow()
	defer release()
	_, _, err := directoryapi.Peer(d).Claim(tc.t.Context(), name, 0, false)
	return err
}

// Of many nodes that publish one name at once, one succeeds.
func TestPublishAtOnce(t *testing.T) {
	names := []string{"a", "b", "c", "d"}
	tc := newTestCluster(t, names...)
	for i := range 20 {
		name := fmt.Sprint("n", i)
		var won []string
		var mu sync.Mutex
		var all sync.WaitGroup
		for _, at := range names {
			d, what := tc.own(at), tc.nodes[at].object(t)
			all.Go(func() {
				p, err := publish(context.Background(), d, name, what)
				if err == nil {
					mu.Lock()
					won = append(won, at)
					mu.Unlock()
					p.Release()
				}
			})
		}
		all.Wait()
		if len(won) != 1 {
			t.Fatalf("publish(%q) succeeds at %v, want one node", name, won)
		}
		for _, at := range names {
			tc.wantGreeting(tc.own(at), name, won[0])
		}
	}
}

// Both halves of a partition keep working. When they meet again, no name is lost, and each has one holder.
func TestPartition(t *testing.T) {
	tc := newTestCluster(t, "a", "b")
	tc.publish(tc.own("a"), "old a", tc.nodes["a"].object(t))
	tc.publish(tc.own("a"), "old a, too", tc.nodes["a"].object(t))
	tc.part("a", "b")
	if r := tc.known("b", "old a"); r.State != Gone || r.Why != "node a has failed" {
		t.Errorf("known(b, old a) = %+v, want it gone with node a", r)
	}
	_, err := greet(t.Context(), tc.own("b"), "old a")
	wantError(t, err, exc.Disconnected, "node a has failed")
	early := tc.publish(tc.own("a"), "both", tc.nodes["a"].object(t))
	late := tc.publish(tc.own("b"), "both", tc.nodes["b"].object(t))
	takeover := tc.publish(tc.own("b"), "old a", tc.nodes["b"].object(t))
	tc.publish(tc.own("b"), "new b", tc.nodes["b"].object(t))
	tc.wantGreeting(tc.own("a"), "both", "a")
	tc.wantGreeting(tc.own("b"), "both", "b")
	tc.wantGreeting(tc.own("b"), "old a", "b")
	passing := tc.publish(tc.own("b"), "old a, too", tc.nodes["b"].object(t))
	if err := passing.Withdraw(t.Context()); err != nil {
		t.Fatal(err)
	}
	if why, err := passing.Ended(t.Context()); err != nil || tc.known("b", "old a, too").State != Absent {
		t.Errorf("after Withdraw: ended = %q, %v; known = %+v, want none", why, err, tc.known("b", "old a, too"))
	}

	tc.meet("a", "b")
	for _, p := range []directoryapi.Publication{late, takeover} {
		why, err := p.Ended(t.Context())
		if want := "lost to a, which published the name earlier, at node a"; err != nil || why != want {
			t.Errorf("ended of the later publication = %q, %v; want %q", why, err, want)
		}
	}
	for _, at := range []string{"a", "b"} {
		for _, want := range [][2]string{{"both", "a"}, {"old a", "a"}, {"old a, too", "a"}, {"new b", "b"}} {
			name, holder := want[0], want[1]
			eventually(t, name+" has another holder at "+at, func() bool {
				r := tc.known(at, name)
				return r.State == Live && r.Holder == id(holder)
			})
			tc.wantGreeting(tc.own(at), name, holder)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if why, err := early.Ended(ctx); err == nil {
		t.Errorf("ended of the earlier publication = %q, want none", why)
	}
}

// All nodes report that the host of a name is gone, until its publisher replaces it.
func TestHostGone(t *testing.T) {
	tc := newTestCluster(t, "a", "b")
	x := tc.guest("x")
	tc.publish(tc.at("x", "a"), "n", x.object(t))
	tc.wantGreeting(tc.own("b"), "n", "x")
	x.close()
	eventually(t, "b does not know that the host is gone", func() bool { return tc.known("b", "n").State == Gone })
	_, err := greet(t.Context(), tc.own("b"), "n")
	wantError(t, err, exc.Disconnected, `"n" is gone`)
	_, err = publish(t.Context(), tc.own("b"), "n", tc.nodes["b"].object(t))
	wantError(t, err, exc.Failed, "held at node")

	again := tc.guest("x")
	tc.publish(tc.at("x", "a"), "n", again.object(t))
	tc.wantGreeting(tc.own("b"), "n", "x")
}

// A node that restarts holds no names, and the others forget its earlier ones.
func TestNodeRestarted(t *testing.T) {
	tc := newTestCluster(t, "a", "b", "c")
	tc.publish(tc.own("a"), "n", tc.nodes["a"].object(t))
	tc.publish(tc.own("b"), "m", tc.nodes["b"].object(t))
	tc.nodes["a"].close()
	for _, at := range []string{"b", "c"} {
		tc.nodes[at].registry.Departed(id("a"), "has failed")
	}
	_, err := greet(t.Context(), tc.own("c"), "n")
	wantError(t, err, exc.Disconnected, "node a has failed")
	tc.start("a")
	tc.meet("a", "b")
	tc.meet("a", "c")
	tc.wantGreeting(tc.own("a"), "m", "b")
	for _, at := range []string{"b", "c"} {
		eventually(t, at+" still knows a name of the earlier run", func() bool { return tc.known(at, "n").State == Absent })
	}
	tc.publish(tc.own("a"), "n", tc.nodes["a"].object(t))
	tc.wantGreeting(tc.own("c"), "n", "a")
}

// Late news of a node's earlier run do not last, even if the new run has nothing to tell.
func TestLateNewsAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a", "b")
		tc.restart("a", []string{"a", "b"}, nil)
		n := news{epoch: 1, version: 1, records: []Record{{Name: "n", State: Live, Version: 1}}}
		if err := tc.nodes["b"].registry.hear(id("a"), n.told()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if r := tc.known("b", "n"); r.State != Absent {
			t.Errorf("known(b, n) = %+v, want none", r)
		}
		tc.close()
	})
}

// A node that closes does not report its names as withdrawn: they are gone with it.
func TestNodeClosed(t *testing.T) {
	tc := newTestCluster(t, "a", "b")
	tc.publish(tc.own("a"), "n", tc.nodes["a"].object(t))
	tc.nodes["a"].registry.Close()
	b := tc.nodes["b"].registry
	b.mu.Lock()
	b.askLocked(id("a"))
	b.mu.Unlock()
	_, _, err := tc.nodes["b"].registry.Lookup(t.Context(), "n")
	wantError(t, err, exc.Disconnected, "closing")
	if r := tc.known("b", "n"); r.State != Live {
		t.Errorf("known(b, n) = %+v, want it live", r)
	}
	tc.nodes["b"].registry.Departed(id("a"), "has left")
	_, _, err = tc.nodes["b"].registry.Lookup(t.Context(), "n")
	wantError(t, err, exc.Disconnected, "node a has left")
}

// A node that does not know a name asks the members that have not told it all their names.
func TestLookupAsksMembers(t *testing.T) {
	tc := newTestCluster(t, "a")
	tc.publish(tc.own("a"), "n", tc.nodes["a"].object(t))
	tc.start("b")
	tc.nodes["b"].registry.Joined(id("a")) // a does not see b yet, and tells it nothing
	if r := tc.known("b", "n"); r.State != Absent {
		t.Fatalf("known(b, n) = %+v, want none", r)
	}
	tc.nodes["a"].registry.mu.Lock()
	tc.nodes["a"].registry.table.joined(id("b")) // a sees b, and has told it nothing yet
	tc.nodes["a"].registry.mu.Unlock()
	tc.wantGreeting(tc.own("b"), "n", "a")
}

// A node finds the names of a member that its registry has not heard of yet.
func TestLookupCatchesUp(t *testing.T) {
	tc := newTestCluster(t, "a")
	tc.publish(tc.own("a"), "n", tc.nodes["a"].object(t))
	b := tc.start("b").registry
	b.cfg.CatchUp = func(context.Context) { tc.meet("a", "b") }
	if r := b.Describe(t.Context(), "n"); r.State != Live {
		t.Errorf("Describe() = %+v, want a live name", r)
	}
}

// A node can't take the name of another member, even if its registry has not heard of that member yet.
func TestPublishCatchesUp(t *testing.T) {
	tc := newTestCluster(t, "a")
	tc.publish(tc.own("a"), "n", tc.nodes["a"].object(t))
	b := tc.start("b").registry
	b.cfg.CatchUp = func(context.Context) { tc.meet("a", "b") }
	wantError(t, tc.nodes["b"].publish(t.Context(), "n", tc.nodes["b"].object(t)), exc.Failed, "is held at node a")
}

// A new member can call a node whose registry has not heard of it yet.
func TestMemberCatchesUp(t *testing.T) {
	tc := newTestCluster(t, "a")
	tc.publish(tc.own("a"), "n", tc.nodes["a"].object(t))
	a, b := tc.nodes["a"].registry, tc.start("b").registry
	a.cfg.CatchUp = func(context.Context) { a.Joined(id("b")) }
	b.Joined(id("a"))
	if r := b.Describe(t.Context(), "n"); r.State != Live {
		t.Errorf("Describe() = %+v, want a live name", r)
	}
}

func TestWatch(t *testing.T) {
	tc := newTestCluster(t, "a", "b")
	tc.guest("x")
	next, stop := iter.Pull2(Watch(t.Context(), tc.at("x", "b"), "n"))
	defer stop()
	want := func(s State) {
		t.Helper()
		if r, err, ok := next(); !ok || err != nil || r.State != s {
			t.Errorf("Watch yields %+v, %v, %v; want state %v", r, err, ok, s)
		}
	}
	want(Absent)
	host := tc.guest("y")
	tc.publish(tc.at("y", "a"), "n", host.object(t))
	want(Live)
	host.close()
	want(Gone)
	stop()
	eventually(t, "the watch has not ended", func() bool { return tc.nodes["b"].registry.Stats().Watches == 0 })
}

func TestWatchNodeLost(t *testing.T) {
	tc := newTestCluster(t, "a")
	tc.guest("x")
	next, stop := iter.Pull2(Watch(t.Context(), tc.at("x", "a"), "n"))
	defer stop()
	if _, err, ok := next(); !ok || err != nil {
		t.Fatalf("Watch yields %v, %v", err, ok)
	}
	tc.nodes["a"].close()
	_, err, _ := next()
	wantError(t, err, exc.Disconnected, "the vat a is closing")
	if _, _, ok := next(); ok {
		t.Error("Watch goes on after an error")
	}
}

// A program that is not a member publishes, finds and withdraws with the functions of the package.
func TestClient(t *testing.T) {
	tc := newTestCluster(t, "a", "b")
	tc.guest("x")
	at, other := tc.at("x", "a"), tc.at("x", "b")
	if err := Publish(t.Context(), at, "n", greeting.Greeter_ServerToClient(greeter{"x"})); err != nil {
		t.Fatal(err)
	}
	g, err := Lookup[greeting.Greeter](t.Context(), other, "n")
	if err != nil {
		t.Fatal(err)
	}
	defer g.Release()
	if got := say(t, capnp.Client(g)); got != "hello you, from x" {
		t.Errorf("the greeter that Lookup returned says %q", got)
	}
	want := Record{Name: "n", Holder: id("a"), HolderName: "a", Publisher: id("x"), State: Live}
	all, err := List(t.Context(), other)
	if err != nil || len(all) != 1 {
		t.Fatalf("List = %+v, %v", all, err)
	}
	one, err := Describe(t.Context(), other, "n")
	if err != nil || one != all[0] || time.Since(one.Published()) > patience {
		t.Errorf("Describe = %+v, %v; List = %+v", one, err, all[0])
	}
	if one.Stamp, one.Version = 0, 0; one != want {
		t.Errorf("Describe = %+v, want %+v", one, want)
	}
	wantError(t, Withdraw(t.Context(), other, "n"), exc.Failed, "only this publisher can withdraw it")
	for range 2 { // the second time there is nothing to withdraw
		if err := Withdraw(t.Context(), at, "n"); err != nil {
			t.Errorf("Withdraw: %v", err)
		}
	}
	_, err = Lookup[greeting.Greeter](t.Context(), other, "n")
	wantError(t, err, exc.Failed, "no such name")
}

func TestWrongNames(t *testing.T) {
	tc := newTestCluster(t, "a")
	d := tc.own("a")
	for _, name := range []string{"", "line\nbreak", string(make([]byte, MaxNameBytes+1)), "\xff"} {
		_, err := publish(t.Context(), d, name, tc.nodes["a"].object(t))
		wantError(t, err, exc.Failed, "name")
	}
	_, err := publish(t.Context(), d, "n", capnp.Client{})
	wantError(t, err, exc.Failed, "cannot publish null")
	if n := tc.nodes["a"].registry.Stats(); n != (Stats{}) {
		t.Errorf("Stats = %+v, want none", n)
	}
	if all := tc.nodes["a"].registry.List(t.Context()); !slices.Equal(all, nil) {
		t.Errorf("List = %+v, want none", all)
	}
}
