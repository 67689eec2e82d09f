package names

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/relay"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// balancedOver is how many members of a group a balanced reference uses at most. 12 calls divide evenly among 1, 2, 3, 4, 6
// or 12 members.
const balancedOver = 12

// FindBalanced is like [Find], but sends each call to the least busy of a group's active members, and to the next one if that refuses
// it: see vatwork.FindBalanced. Each vat uses up to 12 members, and different vats use different ones.
func FindBalanced[C ref.Kind](v *vat.Vat, directory func() Directory, name string) C {
	if CheckName(name) != nil {
		return Find[C](v, directory, name) // whose calls fail
	}
	b := &balancer{connection: newConnection(name)}
	x, relay := kernel.Of(v).Relays.New(relay.Config{Name: name, Distribute: b.next, Label: b.connection})
	b.relay = relay
	for i := range b.finders {
		f, member := newFinder(v, directory, name, nil)
		f.turn, f.balancer = uint16(i), b
		b.finders[i], b.refs[i] = f, member
	}
	b.group.At = func(slot uint8) graph.Destination { return b.destination(int(slot) - 1) }
	b.group.IDAt, b.group.Slots = b.idAt, balancedOver
	b.group.IsForming.Store(true)
	b.relay.SetGroup(&b.group)
	b.connection.finders = b.finders[:]
	for _, f := range b.finders {
		go f.run()
	}
	go b.awaitEnd(v)
	return kernel.As[C](v, x)
}

// A balancer distributes the calls on a balanced reference among several live references. Each live reference leads to a
// different member if there are enough, and moves to the next member when its own is lost.
type balancer struct {
	relay      *relay.Relay
	connection *connection
	finders    [balancedOver]*finder
	refs       [balancedOver]ref.Ref // of finders; owned
	last       atomic.Uint32         // counts calls
	group      flow.Group            // has the members, among which the relay chooses

	updating sync.Mutex // held by update, so that an older state never replaces a newer one
}

// next returns the destination for a message that has no member yet, on the loop. It prefers references with a host.
func (b *balancer) next() graph.Destination {
	first := int(b.last.Add(1) % balancedOver)
	for i := range balancedOver {
		at := (first + i) % balancedOver
		if now, _ := b.finders[at].connection.get(); now.Err == nil {
			return b.destination(at)
		}
	}
	return b.destination(first)
}

// destination returns the relay of a finder, on the loop. The caller must release it.
func (b *balancer) destination(i int) graph.Destination {
	return engine.RefIn(b.refs[i]).DestinationFor(b.relay.Engine())
}

// idAt implements flow.Group.IDAt.
func (b *balancer) idAt(slot uint8) string {
	if id := b.finders[slot-1].member.Load(); id != nil {
		return *id
	}
	return ""
}

// update sets the connection of the balanced reference after one of its finders has a new connection.
func (b *balancer) update() {
	b.updating.Lock()
	defer b.updating.Unlock()
	var all Connection
	var members []flow.Member
	isForming := false
	for i, f := range b.finders {
		id := f.member.Load()
		if id != nil && !slices.ContainsFunc(members, func(m flow.Member) bool { return m.ID == *id }) {
			members = append(members, flow.Member{ID: *id, Slot: uint8(i + 1)})
		}
		now, _ := f.connection.get()
		all.Nodes = append(all.Nodes, now.Nodes...)
		all.Err, isForming = now.Err, isForming || now.Err == errLooking
	}
	slices.Sort(all.Nodes)
	if all.Nodes = slices.Compact(all.Nodes); len(all.Nodes) > 0 {
		all.Err = nil
	}
	if b.group.SetMembers(members); b.group.IsForming.Swap(isForming) {
		b.group.Changed()
	}
	b.relay.Explain(all.Err)
	b.connection.set(all)
}

// awaitEnd releases the references of the finders when nobody uses the balanced reference any more, or the vat closes.
func (b *balancer) awaitEnd(v *vat.Vat) {
	select {
	case <-b.relay.Unused():
	case <-v.Done():
		b.relay.End(errUnused) // next is not called after that.
	}
	for _, x := range b.refs {
		x.Release()
	}
	for _, f := range b.finders {
		<-f.connection.ended
	}
	close(b.connection.ended)
}
