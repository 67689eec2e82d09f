package turns

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestAlarm shows that a second Set neither postpones an alarm nor doubles it, and that a Set while it rings isn't lost.
func TestAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rings, mayReturn := make(chan struct{}, 4), make(chan struct{})
		defer close(mayReturn)
		alarm := NewAlarm(2*time.Second, func() {
			rings <- struct{}{}
			<-mayReturn
		})
		wantAfter := func(wait time.Duration, want int) {
			t.Helper()
			time.Sleep(wait)
			if synctest.Wait(); len(rings) != want {
				t.Fatalf("the alarm has rung %d times, want %d", len(rings), want)
			}
		}
		wantAfter(time.Minute, 0)
		alarm.Set()
		wantAfter(time.Second, 0)
		alarm.Set()
		wantAfter(time.Second, 1)
		wantAfter(time.Minute, 1)
		alarm.Set()
		wantAfter(time.Minute, 2)
	})
}
