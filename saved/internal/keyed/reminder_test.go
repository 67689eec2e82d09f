package keyed

import (
	"testing"
	"time"
)

// TestSetAfterDroppedCall moves a reminder that has the time of a call from before Remove. The old time is gone: that call is not its own.
func TestSetAfterDroppedCall(t *testing.T) {
	first, second := time.Unix(1e9, 0), time.Unix(2e9, 0)
	if got := (reminder{at: first}).set(second, wakeCall{at: first, state: dropped}); !got.at.Equal(second) || !got.next.IsZero() {
		t.Errorf("the reminder comes at %v and then at %v, want only at %v", got.at, got.next, second)
	}
}
