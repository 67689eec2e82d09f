package syncutil

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// TestCounter waits in fake time for two things that overlap, and then for one that begins after an idle moment.
func TestCounter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Counter
		run := func(d time.Duration) {
			c.Begin()
			time.AfterFunc(d, c.End)
		}
		within := func(d time.Duration) context.Context {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			t.Cleanup(cancel)
			return ctx
		}
		if !c.AwaitIdle(within(0)) {
			t.Error("a new counter is not idle")
		}
		for range 2 {
			run(time.Second)
			run(3 * time.Second)
			if c.AwaitIdle(within(2*time.Second)) || !c.IsBusy() {
				t.Error("the counter is idle while something runs")
			}
			if !c.AwaitIdle(within(time.Hour)) || c.IsBusy() {
				t.Error("the counter is busy after everything has ended")
			}
		}
	})
}
