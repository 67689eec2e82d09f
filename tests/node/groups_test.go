package node

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// TestMembers lists a group with a standby, beside similar names, while its members come and go.
func TestMembers(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, nodes *nodetest.Simulation) {
		ctx := t.Context()
		asker := nodes.Start("asker")
		if _, err := vatwork.Members[greeting.Greeter](ctx, asker, "group"); err == nil {
			t.Error("Members() of an unknown name succeeded")
		}
		start := func(name string, role vatwork.PublishOption) *vatwork.Node {
			n := nodes.Start(name)
			x := greeting.GreeterFunc(func(context.Context, string) (string, error) { return name, nil })
			for _, published := range []string{"grou", "group", "groups"} {
				if err := vatwork.Publish(ctx, n, published, x, role); err != nil {
					t.Fatal(err)
				}
			}
			return n
		}
		want := func(names ...string) {
			t.Helper()
			members, err := vatwork.Members[greeting.Greeter](ctx, asker, "group")
			var got []string
			for _, m := range members {
				if name, _ := m.Object.Greet(ctx, ""); name == m.HolderName {
					got = append(got, name)
				}
			}
			if !slices.Equal(got, names) || len(members) != len(names) || err != nil {
				t.Errorf("Members() = %d members that answer as %q, %v, want %q", len(members), got, err, names)
			}
		}
		start("spare", vatwork.AsStandby())
		want("spare")
		start("c", vatwork.InGroup())
		start("a", vatwork.InGroup())
		b := start("b", vatwork.InGroup())
		want("a", "b", "c")
		nodes.Kill(b)
		_, err := vatwork.Members[greeting.Greeter](ctx, asker, "group")
		fixture.WantError(t, err, "no answer from b") // So far, only its connection is lost.
		time.Sleep(time.Minute)
		want("a", "c")
	})
}

// startGroup starts nodes that publish the name "group".
func startGroup(t *testing.T, nodes *nodetest.Simulation, names ...string) {
	for _, name := range names {
		x := greeting.GreeterFunc(func(context.Context, string) (string, error) { return name, nil })
		fixture.Check(t, vatwork.Publish(t.Context(), nodes.Start(name), "group", x, vatwork.InGroup()))
	}
}

// TestMembersReportsPartialList lists a group during a short outage of one member, which a retry outlasts.
func TestMembersReportsPartialList(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, nodes *nodetest.Simulation) {
		startGroup(t, nodes, "a", "b", "slow")
		nodes.Partition("slow")
		time.AfterFunc(time.Second, nodes.Heal)
		members, err := vatwork.Members[greeting.Greeter](t.Context(), nodes.Node("a"), "group")
		if fixture.WantError(t, err, "is partial: no answer from slow"); len(members) != 2 {
			t.Errorf("got %d members, want the two that answer", len(members))
		}
		fixture.Check(t, vat.Retry(t.Context(), func() (err error) {
			members, err = vatwork.Members[greeting.Greeter](t.Context(), nodes.Node("a"), "group")
			return err
		}))
		if len(members) != 3 {
			t.Errorf("got %d members after the outage, want 3", len(members))
		}
	})
}

// TestMembersReportsUnheardNode lists a group at a new node, which knows one member only by gossip.
func TestMembersReportsUnheardNode(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, nodes *nodetest.Simulation) {
		startGroup(t, nodes, "a", "b", "far")
		fixture.Check(t, nodes.Start("new").Close())
		nodes.PartitionOneWay("new", "far")
		nodes.PartitionOneWay("far", "new")
		members, err := vatwork.Members[greeting.Greeter](t.Context(), nodes.Start("new"), "group")
		if fixture.WantError(t, err, "is partial: no answer from far"); len(members) != 2 {
			t.Errorf("got %d members, want the two that answer", len(members))
		}
		nodes.Heal()
	})
}

// TestMembersDuringRestarts expects no error because of members that join, or stop gracefully.
func TestMembersDuringRestarts(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, nodes *nodetest.Simulation) {
		startGroup(t, nodes, "a", "b", "c")
		asker, stop, stopped := nodes.Node("a"), make(chan struct{}), make(chan struct{})
		go func() {
			defer close(stopped)
			for {
				select {
				case <-stop:
					return
				case <-time.After(100 * time.Microsecond):
				}
				if members, err := vatwork.Members[greeting.Greeter](t.Context(), asker, "group"); err != nil || len(members) < 2 {
					t.Errorf("Members() = %d members, %v", len(members), err)
					return
				}
			}
		}()
		for _, name := range []string{"b", "c"} {
			fixture.Check(t, nodes.Node(name).Close())
			startGroup(t, nodes, name)
		}
		close(stop)
		<-stopped
	})
}
