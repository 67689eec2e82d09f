package collector

import "time"

// These are for vat/internal/tests/collected. In this directory, those tests would make go test compile the engine a second time.

// Hurry shortens the delay before a collection, and the pause after it.
func Hurry() { forced.delay, forced.share = 10*time.Millisecond, 10 }

// Held returns how many references are counted.
func Held() int64 { return forced.held.Load() }

// AwaitIdle waits until no collection is due or running.
func AwaitIdle() {
	for forced.isScheduled.Load() || forced.isUrgent.Load() || forced.hasNew.Load() {
		time.Sleep(time.Millisecond)
	}
}
