package engine

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
)

// On a busy machine, a collection takes seconds. A hundred times as long would be minutes.
func init() { forced.delay, forced.share = 10*time.Millisecond, 10 }

// A forgotten is an object that reports its end.
type forgotten chan struct{}

func (f forgotten) Shutdown() { close(f) }

// TestForgottenAreCollected forgets references in a program that makes no garbage. The second one comes while the collector pauses.
func TestForgottenAreCollected(t *testing.T) {
	for range 2 {
		ended := make(forgotten)
		NewObject(nil, ended)
		<-ended
	}
}

// TestCollections counts the collections that follow new references: at once, and later.
func TestCollections(t *testing.T) {
	for name, test := range map[string]struct {
		references          int64
		offBefore, offAfter bool
		atOnce, inAll       int64
	}{
		"few":                  {references: 100, inAll: 1},
		"many":                 {references: alwaysHeld + 1, atOnce: 1, inAll: 2},
		"switched off":         {references: alwaysHeld + 1, offBefore: true, offAfter: true},
		"off while one is due": {references: 100, offAfter: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var runs atomic.Int64
			c := &collector{gc: func() { runs.Add(1) }, delay: time.Second}
			c.isOff.Store(test.offBefore)
			for range test.references {
				c.held.Add(1)
				c.schedule()
			}
			synctest.Wait()
			atOnce := runs.Load() / 2
			c.isOff.Store(test.offAfter)
			time.Sleep(time.Hour)
			if inAll := runs.Load() / 2; atOnce != test.atOnce || inAll != test.inAll {
				t.Errorf("%s: %d collections at once and %d in all, want %d and %d", name, atOnce, inAll, test.atOnce, test.inAll)
			}
		})
	}
}

// TestRefusedCallsAreReleased releases the references that calls were to return, but could not be sent. Other tests may leave references to
// the garbage collector, so the number that is held is not exact.
func TestRefusedCallsAreReleased(t *testing.T) {
	const calls = 10_000
	before := forced.held.Load()
	for range calls {
		c := Begin(t.Context(), nil, &capnp.Method{}, capnp.ObjectSize{}, 0)
		x := c.Ref(0)
		c.Send()
		x.Release()
	}
	if more := forced.held.Load() - before; more > calls/2 {
		t.Errorf("%d more references are held", more)
	}
}
