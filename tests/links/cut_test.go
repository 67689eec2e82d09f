package links

import (
	"fmt"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

// The longest that a call waits because of a cut link.
const (
	lostWait  = 65 * time.Second // if it was sent over the link: then it fails
	firstWait = 15 * time.Second // if it has to wait until the host counts as silent
	laterWait = 3 * time.Second  // after that
)

// Parts of log lines.
const (
	silent       = "WARN a peer doesn't answer"
	answersAgain = "INFO a peer answers again"
	proxies      = " are proxied" // about a silent peer, or an unreachable listening client
)

// TestCutLink begins each use some seconds after a cut, repeats it for some minutes, and checks that the link is used again
// after it has healed.
func TestCutLink(t *testing.T) {
	longtests.Slow(t)
	type setting struct {
		caller, host role
		way          string // the packets that are dropped: "both", "out" of the caller, or "in"
		isConnected  bool   // the two have a session before the cut
	}
	var settings []setting
	for _, roles := range [][2]role{{member, member}, {member, listener}, {client, member}, {listener, listener}} {
		for _, way := range []string{"both", "out", "in"} {
			settings = append(settings, setting{roles[0], roles[1], way, true})
		}
		settings = append(settings, setting{roles[0], roles[1], "both", false})
	}
	for i, s := range settings {
		for j, u := range uses {
			if !longtests.Enabled() && j != (i+4)%len(uses) { // This offset gives one direction the tail call with a reference.
				continue
			}
			t.Run(fmt.Sprintf("%s,%s,%s,%v,%s", s.caller, s.host, s.way, s.isConnected, u.name), func(t *testing.T) {
				if i%5 != 0 { // That leaves each pair of roles, and each kind of cut.
					longtests.Extra(t)
				}
				t.Parallel()
				simulate(t, func(t *testing.T, w *world) {
					alice, carol := w.start("alice", s.caller), w.start("carol", s.host)
					if s.isConnected {
						uses[0].check(alice, carol, time.Second)
					}
					time.Sleep(100 * time.Millisecond)
					if s.way != "in" {
						w.PartitionOneWay("alice", "carol")
					}
					if s.way != "out" {
						w.PartitionOneWay("carol", "alice")
					}
					time.Sleep(3 * time.Second)
					if s.isConnected {
						u.checkFirst(alice, carol)
					} else {
						u.check(alice, carol, firstWait)
					}
					for range longtests.Pick(8, 20) {
						time.Sleep(15 * time.Second)
						u.check(alice, carol, laterWait)
					}
					kept := alice.pick(carol)
					w.Heal()
					time.Sleep(3 * time.Minute)
					if must(0, kept.Run(w.ctx, w.next(), 0, nil)); !alice.isDirect(kept, carol) {
						t.Error("the reference is still proxied")
					}
					w.checkJournal()
					if a, c := alice.logged(proxies, carol), carol.logged(proxies, alice); len(a) != 1 || len(c) > 1 {
						t.Errorf("want one warning of Alice, and at most one of Carol:\n%q\n%q", a, c)
					}
					if ends := alice.logged(answersAgain, carol); len(ends) != len(alice.logged(silent, carol)) {
						t.Errorf("want one line for the end of the silence: %q", ends)
					}
				})
			})
		}
	}
}

// TestCutLinkIsCounted shows that the caller and the forwarder say why calls are proxied.
func TestCutLinkIsCounted(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		alice, carol := w.start("alice", member), w.start("carol", member)
		w.cut(alice, carol)
		time.Sleep(3 * time.Second)
		must(0, w.callTwice(alice.pick(carol)))
		if a, b := proxied(alice.Vat(), "unreachable"), proxied(w.Node("bob").Vat(), "not_picked_up"); a != 2 || b != 2 {
			t.Errorf("Alice has counted %d calls, and Bob %d, want 2", a, b)
		}
		must(0, alice.desk.Run(w.ctx, "carol", 0, 0, nil))
		if n := proxied(w.Node("bob").Vat(), "no_route"); n != 1 {
			t.Errorf("Bob has counted %d tail calls, want 1", n)
		}
	})
}

// TestSeveralCutLinks shows that one host's timeout doesn't make the caller forget another's.
func TestSeveralCutLinks(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, w *world) {
		alice, hosts := w.start("alice", client), []*party{w.start("carol", member), w.start("dave", member)}
		for _, host := range hosts {
			w.cut(alice, host)
			uses[0].check(alice, host, firstWait)
		}
		for i := range 6 {
			time.Sleep(90 * time.Second)
			uses[0].check(alice, hosts[i%2], laterWait)
		}
	})
}

// TestSentCallIsNotRepeated drops the host's packets. The next call follows its Accept, and may have run.
func TestSentCallIsNotRepeated(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		alice, carol := w.start("alice", member), w.start("carol", member)
		uses[0].check(alice, carol, time.Second)
		w.PartitionOneWay("carol", "alice")
		err := uses[1].calls(w, alice, "carol")
		if err == nil || vat.CodeOf(err) == vat.NotRun {
			t.Errorf("the call has ended with %v, want an unknown outcome", err)
		}
		w.Heal()
		time.Sleep(time.Minute)
		w.checkJournal()
	})
}

// TestShortCutKeepsSession heals the link after the host has fallen silent, and before TCP gives up.
func TestShortCutKeepsSession(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		alice, carol := w.start("alice", member), w.start("carol", member)
		direct := alice.pick(carol)
		w.cut(alice, carol)
		time.Sleep(3 * time.Second)
		waiting := make(chan error, 1)
		go func() { waiting <- direct.Run(w.ctx, 0, 0, nil) }()
		j := alice.pick(carol)
		time.AfterFunc(10*time.Second, w.Heal)
		for range 1500 {
			must(0, j.Run(vat.OneWay(w.ctx), w.next(), 0, nil))
			time.Sleep(10 * time.Millisecond)
		}
		must(0, j.Run(w.ctx, w.next(), 0, nil))
		if err := <-waiting; err != nil || !alice.isDirect(j, carol) {
			t.Errorf("the direct call has returned %v; the other reference is direct: %v", err, alice.isDirect(j, carol))
		}
		w.checkJournal()
	})
}

// TestLaterCallsTakeVine makes calls while an earlier one still waits on the cut link.
func TestLaterCallsTakeVine(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		alice, carol := w.connected()
		w.cut(alice, carol)
		first := alice.desk.Pick(w.ctx, carol.name)
		defer first.Release()
		time.Sleep(20 * time.Millisecond)
		must(0, first.Run(vat.OneWay(w.ctx), 0, 0, nil))
		time.Sleep(7 * time.Second)
		for _, u := range uses {
			u.check(alice, carol, firstWait)
		}
		time.Sleep(lostWait)
		w.checkJournal()
		if ran, letters := w.unnumbered.Load(), alice.Vat().DeadLetters(); ran != 0 || letters != 1 {
			t.Errorf("the first message has run %d times, and there are %d dead letters", ran, letters)
		}
	})
}

// TestLateReturnIsNoAnswer cuts the way to the host while it runs a call. That call's Return still arrives, before the host counts
// as silent or after, and says nothing about the way there.
func TestLateReturnIsNoAnswer(t *testing.T) {
	for _, millis := range []uint32{5000, 13_000} {
		t.Run(fmt.Sprint(millis), func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				alice, carol := w.start("alice", member), w.start("carol", member)
				direct, returned := alice.pick(carol), make(chan error, 1)
				go func() { returned <- direct.Run(w.ctx, 0, millis, nil) }()
				time.Sleep(100 * time.Millisecond)
				w.PartitionOneWay("alice", "carol")
				time.Sleep(3 * time.Second)
				uses[0].check(alice, carol, firstWait)
				must(0, <-returned)
				uses[1].check(alice, carol, laterWait)
				w.checkJournal()
				if all := alice.logged(silent, carol); len(all) != 1 {
					t.Errorf("want one warning: %q", all)
				}
			})
		})
	}
}
