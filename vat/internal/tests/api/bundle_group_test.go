package api

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/relay"
	"github.com/vatwork/vatwork/vat/names"
)

// A busyGroup is bob's balanced reference to two tapes at alice, whose items take a second each. The item 0 fails.
type busyGroup struct {
	*busyLink
	x       files.Sink
	members [2]tape
	stop    [2]func()
}

func onBusyGroup(t *testing.T, f func(*busyGroup)) {
	onBusyLink(t, func(l *busyLink) {
		g, nodes := &busyGroup{busyLink: l}, [2]string{"dave", "erin"} // A node has at most one member in a group.
		var registries [2]*names.Registry
		for i, node := range nodes {
			r := names.New(names.Config{ID: id(node), Name: node, Member: func(v transport.VatID) string { return string(v) }})
			m := l.start(node, func(cfg *vat.Config, _ *transport.Config) {
				cfg.Bootstrap.Release()
				cfg.Bootstrap, cfg.OfferFor = capnp.Client{}, r.OfferFor
			})
			r.Start(m.Vat)
			defer m.close()
			defer r.Close()
			registries[i] = r
		}
		for i, r := range registries {
			r.Joined(id(nodes[1-i]))
		}
		for i, node := range nodes {
			g.members[i].before = func(_ context.Context, item byte) error {
				if time.Sleep(time.Second); item == 0 {
					return gameOver
				}
				return nil
			}
			own := g.members[i].spawn(l.world, "alice")
			g.stop[i] = func() { l.check(vat.Stop(l.Context(), l.vat, own, nil)) }
			l.check(registries[i].Publish(l.Context(), "tapes", l.from(node, own).Ref, names.InGroup()))
		}
		directory := func() names.Directory { return names.Directory(l.bob.Bootstrap(l.Context(), id("dave"))) }
		g.x = names.FindBalanced[files.Sink](l.bob, directory, "tapes")
		defer g.x.Release()
		l.check(postData(g.x, l.oneWay, nil))
		time.Sleep(time.Minute)
		f(g)
	}, nil, nil)
}

func (g *busyGroup) write(first, last byte) {
	for n := first; n <= last; n++ {
		g.check(postData(g.x, g.oneWay, []byte{n}))
	}
}

// ran returns how many messages each member has run.
func (g *busyGroup) ran() (counts [2]int) {
	for i := range g.members {
		g.members[i].mu.Lock()
		counts[i] = len(g.members[i].items)
		g.members[i].mu.Unlock()
	}
	return counts
}

// TestBalancedMessagesAreBundled sends 21 messages in one frame. They still go to the members in turn, and fail one by one.
func TestBalancedMessagesAreBundled(t *testing.T) {
	onBusyGroup(t, func(g *busyGroup) {
		dead := observeDeadLetters(g.bob)
		bystander := g.atBob(g.mustSpawn(role{name: "bystander"}))
		g.write(1, 4) // With these in flight, more are likely to follow.
		time.Sleep(100 * time.Millisecond)
		g.bundles.Store(0)
		callsWhileBusy(g.troupe, g.bob, bystander, func() {
			g.write(5, 24)
			g.write(0, 0)
		})
		time.Sleep(time.Minute)
		if n := g.bundles.Load(); n != 1 && engine.HasFastPath() {
			t.Errorf("the messages took %d bundles, want 1", n)
		}
		if d := receive(g.world, "dead letter", dead); !errors.Is(d.Err, gameOver) || g.bob.DeadLetters() != 1 || g.ran() != [2]int{12, 12} {
			t.Errorf("the members have run %v messages, and %d are dead letters, the first with %v", g.ran(), g.bob.DeadLetters(), d.Err)
		}
	})
}

// TestBalancedMessagesAtStop stops a member and then the sender, with messages in flight. Each runs or becomes a dead letter.
func TestBalancedMessagesAtStop(t *testing.T) {
	onBusyGroup(t, func(g *busyGroup) {
		g.write(1, 8)
		go g.stop[0]()
		time.Sleep(1500 * time.Millisecond)
		g.write(9, 14)
		g.at("bob").closed = true
		ctx, cancel := context.WithTimeout(g.Context(), time.Minute)
		defer cancel()
		_ = g.bob.Shutdown(ctx) // It cuts off the ballast.
		if ran, dead := g.ran(), int(g.bob.DeadLetters()); ran[0]+ran[1]+dead != 14+ballast || ran[1] < 7 {
			t.Errorf("of 14 messages and the ballast, the members have run %v, and %d are dead letters", ran, dead)
		}
	})
}

// TestMessagesFollowPinnedStream has the only member of a group in slot 2. A stream is pinned to slot 1, so while it has open items,
// the messages of other references have to take that slot, too.
func TestMessagesFollowPinnedStream(t *testing.T) {
	onBusyLink(t, func(l *busyLink) {
		member := l.sink(func(context.Context, capnp.Struct) error { time.Sleep(time.Second); return nil })
		own, r := vat.NewRelayWith[files.Sink](l.bob, vat.RelayConfig{Name: "group", Distribute: func() capnp.Client { return capnp.Client{} }})
		defer r.End(gameOver)
		defer own.Release()
		x := (*relay.Relay)(r)
		var slots []uint8 // belongs to the loop
		group := &flow.Group{At: func(slot uint8) graph.Destination {
			slots = append(slots, slot)
			return engine.RefIn(member.Ref).DestinationFor(x.Engine())
		}}
		group.SetMembers([]flow.Member{{ID: "only", Slot: 2}})
		x.SetGroup(group)
		other := files.Sink{Ref: x.RefIfUsed()}
		defer other.Release()

		for range 5 { // With these in flight, further messages are bundled.
			l.check(postData(other, l.oneWay, nil))
		}
		l.check(own.Write(l.Context(), nil))
		l.check(postData(other, l.oneWay, nil))
		l.check(own.WaitStreaming(l.Context()))
		time.Sleep(time.Minute)
		x.Engine().Loop.Run(func() {
			if want := []uint8{2, 2, 2, 2, 2, 1, 1}; !slices.Equal(slots, want) {
				t.Errorf("the messages took the slots %v, want %v", slots, want)
			}
		})
	}, nil, nil)
}
