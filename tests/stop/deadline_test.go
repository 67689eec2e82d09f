package stop_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

// A saver is an actor whose Shutdown takes a while.
type saver struct {
	greet   func()
	isSaved atomic.Bool
}

func (x *saver) Greet(context.Context, string) (string, error) { x.greet(); return "", nil }

func (x *saver) Shutdown() {
	time.Sleep(100 * time.Millisecond)
	x.isSaved.Store(true)
}

func (s stopTest) spawn(n *vatwork.Node, x *saver) greeting.Greeter {
	s.Helper()
	g, err := vat.Spawn[greeting.Greeter](n.Vat(), greeting.GreeterMethods, func() greeting.GreeterServer { return x })
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(g.Release)
	return g
}

// TestStuckWorkLeavesTimeToSave stops a node whose work never ends. An idle actor still gets to save its state.
func TestStuckWorkLeavesTimeToSave(t *testing.T) {
	for name, begin := range map[string]func(s stopTest, one, two *vatwork.Node){
		"local call":    func(s stopTest, one, _ *vatwork.Node) { s.begin(s.plain(one, "here")) },
		"incoming call": func(s stopTest, _, two *vatwork.Node) { s.begin(s.found(two, "here")) },
		"outgoing call": func(s stopTest, one, _ *vatwork.Node) { s.begin(s.plain(one, "there")) },
		"hold":          func(_ stopTest, one, _ *vatwork.Node) { one.Vat().Hold() },
	} {
		t.Run(name, func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				one, two, x := s.Start("one"), s.Start("two"), new(saver)
				s.spawn(one, x)
				s.serve(one, "here", time.Minute, nil)
				s.serve(two, "there", time.Minute, nil)
				begin(s, one, two)
				if err := one.Close(); !errors.Is(err, context.DeadlineExceeded) || !x.isSaved.Load() {
					s.Errorf("Close() = %v, and saved = %v; want a cutoff after the actor has saved", err, x.isSaved.Load())
				}
				time.Sleep(time.Minute)
			})
		})
	}
}

// TestStopWaitsForLateHold takes a hold while the stop drains the mailboxes.
func TestStopWaitsForLateHold(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one := s.Start("one")
		var isReleased atomic.Bool
		g := s.spawn(one, &saver{greet: func() {
			time.Sleep(2 * time.Second)
			release := one.Vat().Hold()
			time.AfterFunc(time.Second, func() { isReleased.Store(true); release() })
		}})
		s.begin(calling(g))
		if err := one.Close(); err != nil || !isReleased.Load() {
			s.Errorf("Close() = %v, and released = %v; want nil after the release", err, isReleased.Load())
		}
		time.Sleep(time.Second)
	})
}

// TestLateCallback calls back on a plain reference after the stop has recalled its late passes.
func TestLateCallback(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, two := s.Start("one"), s.Start("two")
		s.serve(one, "prices", 0, nil)
		s.serve(two, "billing", 8700*time.Millisecond, s.plain(two, "prices"))
		done := s.begin(s.plain(one, "billing"))
		s.closeWithin(9*time.Second, one)
		if err := <-done; err != nil {
			s.Errorf("the request = %v", err)
		}
	})
}

// TestLateLookupTimesOut looks a name up during a stop, while the other member is silent. The caller has set no deadline, so it
// gets an error that it can retry.
func TestLateLookupTimesOut(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, two := s.Start("one"), s.Start("two")
		s.serve(two, "prices", 0, nil)
		s.plain(one, "prices") // opens a session
		release := one.Vat().Hold()
		closed := s.begin(func(context.Context) error { return one.Close() })
		s.Partition("two")
		if err := s.lookingUp(one, "orders")(s.Context()); !exc.IsType(err, exc.Disconnected) {
			s.Errorf("Lookup() = %v, want disconnected", err)
		}
		s.Heal()
		release()
		<-closed
	})
}

// TestStuckBeforeStopKeepsDeadline registers a function that ignores its context.
func TestStuckBeforeStopKeepsDeadline(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, x := s.Start("one"), new(saver)
		s.spawn(one, x)
		one.BeforeStop(func(context.Context) { time.Sleep(time.Minute) })
		if s.wantCutoff(one); !x.isSaved.Load() {
			s.Error("the actor had no time to save")
		}
		time.Sleep(time.Minute)
	})
}

// TestDeadlineCountsCallbacks stops a node whose callbacks have more to do than fits into the grace period.
func TestDeadlineCountsCallbacks(t *testing.T) {
	const step = 700 * time.Millisecond
	for name, begin := range map[string]func(stopTest, *vatwork.Node){
		"queued functions": func(s stopTest, n *vatwork.Node) {
			self := s.spawnSelf(n)
			for range 30 {
				self.Do(func() { time.Sleep(step) })
			}
		},
		"timer that ignores its context": func(s stopTest, n *vatwork.Node) {
			_, err := s.spawnSelf(n).After(time.Millisecond, func(context.Context) { time.Sleep(20 * time.Second) })
			s.must(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateStop(t, func(s stopTest) {
				one := s.Start("one")
				begin(s, one)
				time.Sleep(time.Second)
				s.wantCutoff(one)
				time.Sleep(20 * time.Second)
			})
		})
	}
}

func TestNoGraceEndsBeforeStop(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one := s.Start("one", func(c *vatwork.Config) { c.Grace = -1 })
		one.BeforeStop(func(ctx context.Context) {
			if ctx.Err() == nil {
				s.Error("the context of BeforeStop isn't done")
			}
		})
		s.closeWithin(time.Second, one)
	})
}
