package pool

import "testing"

type numberedJob int

func (numberedJob) Do() {}

func TestFIFOTakesOldestJob(t *testing.T) {
	f := NewFIFO()
	f.crew.hasRelief = true // so that only the test takes jobs
	for i := range numberedJob(4 * longQueue) {
		f.Queue(i)
	}
	for want := range numberedJob(4 * longQueue) {
		if got := f.crew.take(nil, false); got != want {
			t.Fatalf("took job %v, want %v", got, want)
		}
	}
}
