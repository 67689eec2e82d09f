package cluster

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/transport"
)

// listener returns a node without gossip.
func listener(cfg Config) *Node {
	cfg.Logger = quiet
	return newNode(&cfg, newTestIdentity("alice").says("alice", loopback, 1), time.Now())
}

func says(id transport.VatID, state State) event {
	return event{id: id, state: state, reason: "why"}
}

func TestEventsOrdered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var heard []string
		n := listener(Config{
			OnJoin:   func(id transport.VatID) { heard = append(heard, "join "+string(id)) },
			OnLeave:  func(id transport.VatID) { heard = append(heard, "leave "+string(id)) },
			OnFailed: func(id transport.VatID, reason string) { heard = append(heard, "failed "+string(id)+" "+reason) },
		})
		for _, e := range []event{says("b", Alive), says("b", Failed), says("c", Alive), says("b", Alive), says("b", Failed), says("c", Left)} {
			n.post(e)
		}
		n.tasks.Go(n.dispatch)
		synctest.Wait()
		want := []string{"join b", "failed b why", "join c", "join b", "failed b why", "leave c"}
		if !slices.Equal(heard, want) {
			t.Errorf("got %q, want %q", heard, want)
		}
		n.stop()
	})
}

func TestEventsWithoutCallbacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := listener(Config{})
		n.tasks.Go(n.dispatch)
		for _, state := range []State{Alive, Failed, Left} {
			n.post(says("b", state))
		}
		synctest.Wait()
		if len(n.events) != 0 {
			t.Errorf("%d events left", len(n.events))
		}
		n.stop()
	})
}

// TestStopCallbackRunning stops a node during a callback. stop waits for the callback, and no
// other one follows.
func TestStopCallbackRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release, stopped, calls := make(chan struct{}), false, 0
		n := listener(Config{OnJoin: func(transport.VatID) {
			calls++
			<-release
		}})
		n.tasks.Go(n.dispatch)
		n.post(says("b", Alive))
		n.post(says("c", Alive))
		synctest.Wait()
		go func() {
			n.stop()
			stopped = true
		}()
		synctest.Wait()
		if stopped {
			t.Error("did not wait for the callback")
		}
		close(release)
		synctest.Wait()
		if !stopped || calls != 1 {
			t.Errorf("stopped: %v, callbacks: %d, want true, 1", stopped, calls)
		}
	})
}

// TestCatchUp waits for the callback of a change that came before, and not for longer than its context.
func TestCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var heard atomic.Int32
		n := listener(Config{OnJoin: func(transport.VatID) { time.Sleep(time.Minute); heard.Add(1) }})
		n.tasks.Go(n.dispatch)
		n.post(says("b", Alive))
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if n.CatchUp(short); short.Err() == nil || heard.Load() != 0 {
			t.Errorf("CatchUp() returned early, after %d callbacks", heard.Load())
		}
		if n.CatchUp(t.Context()); heard.Load() != 1 {
			t.Errorf("CatchUp() returned after %d callbacks, want 1", heard.Load())
		}
		n.stop()
	})
}

// TestEventsFull fills the queue. The gossip waits until the node closes.
func TestEventsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := listener(Config{})
		posted := 0
		go func() {
			for range maxEvents + 1 {
				n.post(says("b", Alive))
				posted++
			}
		}()
		synctest.Wait()
		if posted != maxEvents {
			t.Errorf("posted %d, want %d", posted, maxEvents)
		}
		n.stop()
		synctest.Wait()
		if posted != maxEvents+1 {
			t.Errorf("posted %d after stop, want %d", posted, maxEvents+1)
		}
	})
}

// TestRestartedReported reports a restart to OnRestarted, or to OnFailed if that is not set.
func TestRestartedReported(t *testing.T) {
	for _, isSet := range []bool{true, false} {
		var heard []string
		hear := func(what string) func(transport.VatID, string) {
			return func(transport.VatID, string) { heard = append(heard, what) }
		}
		cfg := Config{OnFailed: hear("failed")}
		want := []string{"failed", "failed"}
		if isSet {
			cfg.OnRestarted = hear("restarted")
			want[0] = "restarted"
		}
		n := listener(cfg)
		restart := says("bob", Failed)
		restart.isRestart = true
		n.deliver(restart)
		n.deliver(says("bob", Failed))
		if !slices.Equal(heard, want) {
			t.Errorf("with OnRestarted: %v, heard %q, want %q", isSet, heard, want)
		}
	}
}

// TestCatchUpQueueFull ends the context while CatchUp waits for room in the queue, and while it waits behind gossip that waits for room.
func TestCatchUpQueueFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := listener(Config{})
		defer n.stop()
		for range maxEvents {
			n.post(says("b", Alive))
		}
		for range 2 {
			short, cancel := context.WithTimeout(t.Context(), time.Second)
			n.CatchUp(short) // If it hangs, synctest reports a deadlock.
			cancel()
			go n.update(func(time.Time) []event { return []event{says("c", Alive)} })
			synctest.Wait()
		}
	})
}
