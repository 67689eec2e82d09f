package stop

import (
	"math"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/sendqueue"
)

// Bulk is more bytes than heartbeats, an Abort and a few small results take. TCP sends that many without waiting for the peer.
const Bulk = 8 << 10

// slowestLine is the rate, in bytes per second, down to which a stop allows for results in buffers that it can't see.
const slowestLine = 16 << 10

// Results records where the results are among the bytes that a connection has queued. The connection's owner guards it.
type Results struct {
	HasAny bool
	Behind int // bytes that were queued after the latest result

	// These advance once for each Bulk bytes of results, so that a small result doesn't read the clock.
	QueuedAt time.Time
	DueAt    time.Time // when the slowest line would have delivered them all
	untimed  int
}

// Add records that a message of the given size was queued.
func (r *Results) Add(bytes int, isResult bool) {
	if !isResult {
		r.Behind += min(bytes, math.MaxInt-r.Behind)
		return
	}
	r.HasAny, r.Behind = true, 0
	if r.untimed += bytes; r.untimed <= Bulk {
		return
	}
	r.QueuedAt = time.Now()
	if r.DueAt.Before(r.QueuedAt) {
		r.DueAt = r.QueuedAt
	}
	r.DueAt, r.untimed = r.DueAt.Add(time.Duration(r.untimed)*time.Second/slowestLine), 0
}

// A Link is a connection that has queued its last message. See Sequence.Linger.
type Link struct {
	Peer    string // for the log
	Results Results
	Sample  func() Sample   // must not block
	Done    <-chan struct{} // is closed when the peer has read everything, or the connection has ended
	OnWait  func()          // is called once the stop waits for the link; may be nil
}

// A Sample is the state of a Link at one moment.
type Sample struct {
	Socket    sendqueue.State
	Unwritten int    // bytes in the connection's own queue
	Received  uint64 // bytes so far
}

// A Lingerer is a framer.Upcall that can keep an aborted connection open for longer than Limits.CloseGrace.
type Lingerer interface {
	// Linger is called on its own goroutine when that time is over. The connection closes when it returns.
	Linger(sample func() Sample, done <-chan struct{})
}
