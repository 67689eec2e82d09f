package propsactor

import "testing"

// TestSenderInLoopIsRemembered sends from one place. Only the first message may need a look at the stack, which is slow.
func TestSenderInLoopIsRemembered(t *testing.T) {
	type job struct{}
	for i := range workSites {
		workSites[i].Store(0)
	}
	for range 100 {
		if isTick(job{}) {
			t.Fatal("a test is no scheduler")
		}
	}
	sites := 0
	for i := range workSites {
		if workSites[i].Load() != 0 {
			sites++
		}
	}
	if sites < 1 || sites > 3 { // The stack may have grown meanwhile.
		t.Errorf("%d sites are remembered, want one", sites)
	}
}
