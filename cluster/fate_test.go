package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/node/membership"
	"github.com/vatwork/vatwork/internal/testutil/townapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// outcome is the result of a call.
type outcome struct {
	townapi.Receipt
	err error
}

// hold calls a method of host that returns when the test allows it. It returns a channel for the
// outcome.
func (n *testNode) hold(t *testing.T, host *testNode) <-chan outcome {
	t.Helper()
	done := make(chan outcome, 1)
	call := func() {
		got, err := n.with(t.Context(), n.name, host.name+"/worker", func(found ref.Ref) (townapi.Receipt, error) {
			return townapi.Worker{Ref: found}.Hold(t.Context(), 0)
		})
		done <- outcome{got, err}
	}
	go call()
	eventually(t, "the call is there", func(context.Context) error {
		select {
		case <-host.worker.entered:
			return nil
		case o := <-done:
			go call() // the registry of n may not have known the worker yet
			return fmt.Errorf("it has ended before it came to %s: %+v, %v", host.name, o.Receipt, o.err)
		default:
			return fmt.Errorf("nothing has entered the worker of %s", host.name)
		}
	})
	return done
}

// ends waits for the end of a call.
func ends(t *testing.T, done <-chan outcome) outcome {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	select {
	case o := <-done:
		return o
	case <-ctx.Done():
		t.Fatal("a call has no answer")
		panic("unreachable")
	}
}

// lost checks that a call failed because its host was lost.
func lost(t *testing.T, done <-chan outcome, words ...string) {
	t.Helper()
	o := ends(t, done)
	if o.err == nil || exc.TypeOf(o.err) != exc.Disconnected {
		t.Errorf("got %+v, %v, want disconnected", o.Receipt, o.err)
		return
	}
	for _, word := range words {
		if !strings.Contains(o.err.Error(), word) {
			t.Errorf("the error %q does not say %q", o.err, word)
		}
	}
}

// works runs errands until one succeeds.
func (n *testNode) works(t *testing.T, by, host string, run uint64) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s has work done by %s, found at %s", n.name, host, by), func(ctx context.Context) error {
		got, err := n.errand(ctx, by, host+"/worker", 1)
		if err == nil && (got.Host != host || got.Run != run) {
			return fmt.Errorf("got %+v", got)
		}
		return err
	})
}

// TestLeaveCutsNothing lets a node leave with a call in flight, which it still answers.
func TestLeaveCutsNothing(t *testing.T) {
	simulate(t, func(t *testing.T, tc *testCluster) {
		alice, bob, carol := tc.start("alice"), tc.start("bob"), tc.start("carol")
		alice.knows(t, "bob", "carol")
		carol.knows(t, "bob")
		done := alice.hold(t, bob)
		if err := bob.member.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		alice.misses(t, "bob")
		carol.misses(t, "bob")
		shut := make(chan error, 1)
		go func() { shut <- bob.vat.Shutdown(t.Context()) }()
		eventually(t, "an errand to bob fails", func(ctx context.Context) error {
			if _, err := alice.errand(ctx, "carol", "bob/worker", 1); err == nil {
				return errors.New("he still does it")
			}
			return nil
		})
		close(bob.worker.let)
		if o := ends(t, done); o.err != nil || o.Host != "bob" {
			t.Errorf("the call in flight: %+v, %v", o.Receipt, o.err)
		}
		if err := <-shut; err != nil {
			t.Error(err)
		}
	})
}

// TestSplitHeals splits a cluster. Both halves keep working, and merge into one cluster, with each name once.
func TestSplitHeals(t *testing.T) {
	simulate(t, func(t *testing.T, tc *testCluster) {
		all := []string{"alice", "bob", "carol", "dave"}
		nodes := map[string]*testNode{}
		for _, name := range all {
			nodes[name] = tc.start(name)
		}
		whole := func() {
			t.Helper()
			for _, a := range all {
				nodes[a].knows(t, all...)
				nodes[a].shows(t, 8)
				for _, b := range all {
					nodes[a].works(t, a, b, nodes[b].run)
				}
			}
		}
		whole()
		there, back := nodes["alice"].hold(t, nodes["carol"]), nodes["dave"].hold(t, nodes["bob"])
		tc.world.Network.Partition("carol", "dave")
		halves := [][]string{{"alice", "bob"}, {"carol", "dave"}}
		for i, half := range halves {
			for _, a := range half {
				nodes[a].misses(t, halves[1-i]...)
				nodes[a].shows(t, 4)
				for _, b := range half {
					nodes[a].works(t, half[0], b, nodes[b].run)
				}
				other := halves[1-i][0]
				if _, err := nodes[a].errand(t.Context(), half[1], other+"/worker", 1); err == nil || !strings.Contains(err.Error(), other) {
					t.Errorf("an errand of %s to the other half: %v", a, err)
				}
			}
		}
		lost(t, there, "carol", "no sign of life")
		lost(t, back, "bob", "no sign of life")
		tc.world.Network.Heal()
		whole()
	})
}

// shows waits until a node lists the given number of names, each of them once.
func (n *testNode) shows(t *testing.T, many int) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s shows %d names", n.name, many), func(ctx context.Context) error {
		live, err := n.list(ctx, n.name)
		if err != nil {
			return err
		}
		for name, times := range live {
			if times != 1 {
				t.Errorf("%s shows %s %d times", n.name, name, times)
			}
		}
		if len(live) != many {
			return fmt.Errorf("it shows %v", live)
		}
		return nil
	})
}

// TestTakeover starts a vat elsewhere before the others have noticed its crash. Calls in flight to
// the old run fail, and new calls reach the new one.
func TestTakeover(t *testing.T) {
	simulate(t, func(t *testing.T, tc *testCluster) {
		alice, bob := tc.start("alice"), tc.start("bob")
		done := alice.hold(t, bob)
		tc.freeze("alice", "bob")
		bob.registry.Close()
		if err := bob.member.Close(); err != nil {
			t.Fatal(err)
		}
		again := tc.start("bob")
		lost(t, done)
		alice.works(t, "alice", "bob", again.run)
		if got := alice.member.Addresses(tc.keys["bob"].ID()); len(got) != 1 || got[0] == "" {
			t.Errorf("bob is at %v", got)
		}
	})
}

// TestLostSession ends the session of a vat without telling the peer. The vat dials again, which looks to the peer
// as if both had dialed at once. Each of the two dials in one case, because the ids decide which connection stays.
func TestLostSession(t *testing.T) {
	for _, dialer := range []string{"alice", "bob"} {
		t.Run(dialer+" has dialed", func(t *testing.T) {
			simulate(t, func(t *testing.T, tc *testCluster) {
				nodes := map[string]*testNode{"alice": tc.start("alice"), "bob": tc.start("bob")}
				ours, theirs := nodes[dialer], nodes["bob"]
				if dialer == "bob" {
					theirs = nodes["alice"]
				}
				ours.works(t, theirs.name, theirs.name, theirs.run)
				done := ours.hold(t, theirs)
				tc.freeze("alice", "bob")
				theirs.vat.EndSession(tc.keys[dialer].ID(), "lost")
				theirs.works(t, theirs.name, dialer, ours.run)
				lost(t, done)
				ours.works(t, theirs.name, theirs.name, theirs.run)
			})
		})
	}
}

// TestFalseNews makes the gossip report a live and a dead node as failed. Calls to the live one go on, and calls to
// the dead one end.
func TestFalseNews(t *testing.T) {
	simulate(t, func(t *testing.T, tc *testCluster) {
		tc.probe = 4 * time.Second
		alice, bob, carol := tc.start("alice"), tc.start("bob"), tc.start("carol")
		alice.works(t, "alice", "bob", bob.run)
		alice.works(t, "alice", "carol", carol.run)
		alive, dead := alice.hold(t, bob), alice.hold(t, carol)
		tc.world.Network.DropGossip("bob")
		alice.misses(t, "bob")
		tc.freeze("alice", "carol") // first, or carol could still answer the only probe
		tc.world.Network.DropGossip("carol")
		lost(t, dead, "no sign of life") // The report about bob came earlier, so he has answered by now.
		close(bob.worker.let)
		if o := ends(t, alive); o.err != nil || o.Host != "bob" {
			t.Errorf("the call to bob: %+v, %v", o.Receipt, o.err)
		}
		tc.world.Network.Heal()
		alice.works(t, "bob", "carol", carol.run)
	})
}

// TestStranger connects a vat that is not a member. The error says what to do, and the refusal is counted.
func TestStranger(t *testing.T) {
	simulate(t, func(t *testing.T, tc *testCluster) {
		alice := tc.start("alice")
		alice.admission.Patience = time.Millisecond // nobody else joins
		key, err := transport.NewIdentity()
		if err != nil {
			t.Fatal(err)
		}
		network, err := transport.ListenTLS("", key, transport.Config{})
		if err != nil {
			t.Fatal(err)
		}
		stranger, err := vat.New(vat.Config{Network: network})
		if err != nil {
			t.Fatal(err)
		}
		defer kernel.Of(stranger).Abort()
		at := alice.member.Addresses(tc.keys["alice"].ID())
		bootstrap := func() error {
			d := names.Directory(stranger.Bootstrap(t.Context(), tc.keys["alice"].ID(), at...))
			defer d.Release()
			err := membership.Identify(t.Context(), d)
			return err
		}
		err = bootstrap()
		for _, word := range []string{string(key.ID()), "neither a member", "join the cluster", "have the key allowed"} {
			if err == nil || !strings.Contains(err.Error(), word) {
				t.Errorf("got %v, want an error that says %q", err, word)
			}
		}
		if n := alice.admission.Refused(); n != 1 {
			t.Errorf("%d refused", n)
		}
		alice.admission.Allow(key.ID())
		if err := bootstrap(); err != nil {
			t.Errorf("once it was allowed: %v", err)
		}
	})
}

// TestBothDial lets two nodes dial each other at once, over TLS. Both get their answers over one session.
func TestBothDial(t *testing.T) {
	for range 5 {
		simulate(t, func(t *testing.T, tc *testCluster) {
			nodes := map[string]*testNode{}
			for _, name := range []string{"alice", "bob"} {
				var err error
				if nodes[name], err = tc.launch(name); err != nil { // publishes nothing, so has no session
					t.Fatal(err)
				}
			}
			alice, bob := nodes["alice"], nodes["bob"]
			alice.knows(t, "bob")
			bob.knows(t, "alice")
			done := make(chan error, 2)
			for n, other := range map[*testNode]string{alice: "bob", bob: "alice"} {
				go func() {
					d := names.Directory(n.vat.Bootstrap(t.Context(), tc.keys[other].ID()))
					defer d.Release()
					err := membership.Identify(t.Context(), d)
					done <- err
				}()
			}
			for range 2 {
				if err := <-done; err != nil {
					t.Error(err)
				}
			}
			for name, n := range nodes {
				eventually(t, name+" has one session", func(context.Context) error {
					if sessions := len(n.vat.Tree().Children); sessions != 1 {
						return fmt.Errorf("%d", sessions)
					}
					return nil
				})
			}
		})
	}
}
