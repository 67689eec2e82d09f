package session

import (
	"slices"

	"github.com/vatwork/vatwork/internal/core/builtin"
)

// A refused marker would break its reference, so one that has no room waits in the vat that would send it. That is safe, because a
// marker only has to follow the earlier calls, and its embargo holds the later ones.

// markerWindow is how many markers may be open while the peer's other limits are reached. The rest of reservedCalls is for the
// runtime's other calls.
const markerWindow = reservedCalls / 2

// markerQueue has the markers of a session that wait for room.
type markerQueue struct {
	probes         int // questions of markers and other probes
	waitingMarkers []waitingMarker
}

type waitingMarker struct {
	call *Call
	to   *remote // held
}

// isMarker reports whether q counts in probes. A Track doesn't, because it lasts as long as a call.
func (q *question) isMarker() bool { return q.isProbe && q.method().Is(builtin.Probe) }

// hasRoomForMarker reports whether neither vat's limits would refuse a marker.
func (s *Session) hasRoomForMarker() bool {
	cfg := &s.vat.cfg
	excess := s.otherQuestions() - cfg.Limits.Questions
	if !s.has(Vatwork) {
		return excess < 0
	}
	return excess < 0 && s.awaited < cfg.PeerLimits.Calls || excess < reservedCalls && s.load.probes < markerWindow
}

// delayMarker queues call and returns true if it is a marker without room. One that is pipelined on an open Accept can't wait,
// because the calls before it may be sent again on another route.
func (r *remote) delayMarker(call *Call) bool {
	s := r.s
	if !call.isProbe() || s.hasRoomForMarker() || r.q != nil && r.q.openAccept != nil {
		return false
	}
	s.takePart()
	if t := &s.vat.turn; !slices.Contains(t.crowded, s) {
		t.crowded = append(t.crowded, s)
	}
	r.Hold()
	s.load.waitingMarkers = append(s.load.waitingMarkers, waitingMarker{call, r})
	return true
}

// sendWaitingMarkers sends the markers that have room now, and fails those of sessions that have ended.
func (v *Core) sendWaitingMarkers() {
	for i := 0; i < len(v.turn.crowded); i++ {
		s := v.turn.crowded[i]
		for len(s.load.waitingMarkers) > 0 && (s.hasEnded() || s.hasRoomForMarker()) {
			s.takePart()
			m := s.load.waitingMarkers[0]
			m.call.Results.changing()
			s.load.waitingMarkers[0], s.load.waitingMarkers = waitingMarker{}, s.load.waitingMarkers[1:]
			m.to.Put(m.call)
			m.to.Release()
		}
	}
	v.turn.crowded = slices.DeleteFunc(v.turn.crowded, func(s *Session) bool { return len(s.load.waitingMarkers) == 0 })
}
