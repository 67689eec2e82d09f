package quick

import "testing"

// TestSendSurvivesPanic lets the socket panic. The transport recovers from that, but couldn't from a mutex that is unlocked twice.
func TestSendSurvivesPanic(t *testing.T) {
	r := &records{queue: []byte("record")}
	defer func() {
		if reason := recover(); reason != "socket" || !r.mu.TryLock() {
			t.Errorf("send panicked with %v, want the socket's panic and a free mutex", reason)
		}
	}()
	_, _ = r.send(func([]byte) (int, error) { panic("socket") })
}
