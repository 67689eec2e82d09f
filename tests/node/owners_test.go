package node

import (
	"testing"

	"github.com/vatwork/vatwork/internal/node/owners"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/names"
)

// TestOwner gives a table one fact after another, and checks the owner after each.
func TestOwner(t *testing.T) {
	nodes := nodetest.New(t)
	node := nodes.Start("node")
	a, b := nodes.Start("a").Vat().ID(), nodes.Start("b").Vat().ID()
	table := owners.Of(node.Vat())
	publish := func(name string, holder, publisher transport.VatID, role names.Role, stamp uint64) func() {
		return func() {
			table.Published(names.Record{Name: name, State: names.Live, Holder: holder, Publisher: publisher, Role: role, Stamp: stamp})
		}
	}
	merge := func(owner transport.VatID, stamp uint64, isForgotten bool) func() {
		return func() {
			table.Merge(owners.Entry{Kind: "room", Owner: string(owner), Stamp: stamp, Forgotten: isForgotten})
		}
	}
	for _, step := range []struct {
		fact string
		do   func()
		want transport.VatID
	}{
		{"an ordinary name", publish("room", a, a, names.Sole, 10), ""},
		{"nodes share the kind", publish("objects/room", a, a, names.Active, 10), ""},
		{"a client publishes the name", publish("objects/room", a, b, names.Sole, 10), ""},
		{"a serves it", publish("objects/room", a, a, names.Sole, 10), a},
		{"an older entry", merge(b, 9, false), a},
		{"an invalid entry", merge("nobody", 99, false), a},
		{"forgotten, with the same stamp", merge(a, 10, true), a},
		{"forgotten", merge(a, 11, true), ""},
		{"a member that missed that", merge(a, 10, false), ""},
		{"b serves it, with a slow clock", publish("objects/room", b, b, names.Sole, 5), b},
		{"a member that missed that, too", merge(a, 11, true), b},
		{"b is expelled", func() { _ = node.Member().Expel(b, "gone") }, ""},
		{"b is readmitted", func() { _ = node.Member().Readmit(b) }, b},
	} {
		step.do()
		if e, found := table.Owner("room"); found != (step.want != "") || found && e.Owner != string(step.want) {
			t.Errorf("%s: Owner() = %+v, %v, want %q", step.fact, e, found, step.want)
		}
	}
}
