package propsactor

import "testing"

// TestSenderInLoopIsRemembered sends from one goroutine. Only the first message may need a look at the stack, which is slow.
func TestSenderInLoopIsRemembered(t *testing.T) {
	for i := range jobSenders {
		jobSenders[i].Store(0)
	}
	for range 100 {
		if isTick() {
			t.Fatal("a test is no scheduler")
		}
	}
	senders := 0
	for i := range jobSenders {
		if jobSenders[i].Load() != 0 {
			senders++
		}
	}
	if senders != 1 {
		t.Errorf("%d goroutines are remembered, want one", senders)
	}
}
