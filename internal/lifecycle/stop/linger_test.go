package stop

import "testing"

// TestBusyConnectionIsSoonDue queues a gigabyte of results. A peer that hangs much later must not prolong a stop because of them.
func TestBusyConnectionIsSoonDue(t *testing.T) {
	var r Results
	for range 1 << 10 {
		r.Add(1<<20, true)
	}
	if due := r.DueAt.Sub(r.QueuedAt); due != longestDue {
		t.Errorf("the results are due after %v, want %v", due, longestDue)
	}
}
