package node

import (
	"context"
	"slices"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/nodetest"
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
		want("a", "c")
	})
}
