package flow

import (
	"math"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A Trunk has what all lanes and streams to one peer share.
//
// Its credit keeps them within the peer's limits. Busy receivers may use two thirds of it. Beyond that, each lane gets one
// call at a time, so stuck receivers leave room for all others.
type Trunk struct {
	Credit mailbox.Credit // counts calls, and their session.Cost

	// distance is the shortest round trip of any lane, or 0. It belongs to the loop. A lane that begins while others are busy
	// would take their queues for distance.
	distance time.Duration

	// The streams share what they know about the route. If each measured alone, it would take the queue of the others for the
	// distance, and they would drive each other's delay up.
	mu       sync.Mutex
	shortest time.Duration // round trip; 0 if unknown
	limit    int           // the latest window, with which new streams begin
	onTimeAt time.Time     // of the latest sample within the aim
}

// TrunkTo returns the trunk to the peer of s, or nil if s is nil.
func TrunkTo(s *session.Session) *Trunk {
	if s == nil {
		return nil
	}
	if s.Trunk.Load() == nil {
		s.Trunk.CompareAndSwap(nil, new(Trunk))
	}
	return s.Trunk.Load().(*Trunk)
}

// setLimit sets the limit of the credit, in a turn. It assumes that the peer's limits are those of this vat.
func (l *Trunk) setLimit(peer *session.Session, limits session.Limits) {
	n := mailbox.Amount{Count: math.MaxInt / 4, Bytes: min(limits.CallBytes/4*3, limits.PeerBytes/8)}
	if !peer.HasMessageBudget() { // Calls need a part of the same limits.
		n.Count, n.Bytes = min(limits.Calls, limits.Questions)/4*3, min(n.Bytes, limits.CallBytes/2)
	}
	l.Credit.SetLimit(n)
}

func (l *Trunk) measureDistance(roundTrip time.Duration) {
	if l.distance == 0 || roundTrip < l.distance {
		l.distance = max(roundTrip, 1)
	}
}

func (l *Trunk) isCrowded() bool {
	used, limit := l.Credit.Usage()
	return used.Count > limit.Count/3*2 || used.Bytes > limit.Bytes/3*2
}

// roomToGrow returns how many more bytes the lanes in a cycle may use. Some room stays for idle receivers.
func (l *Trunk) roomToGrow() int {
	used, limit := l.Credit.Usage()
	if used.Count >= limit.Count/8*7 {
		return 0
	}
	return max(limit.Bytes/8*7-used.Bytes, 0)
}

// Setting names the limit that the trunk is closest to.
func (l *Trunk) Setting() string {
	if used, limit := l.Credit.Usage(); used.Count >= limit.Count/8*7 {
		return "Limits.Calls"
	}
	return "Limits.CallBytes"
}
