package peers

import (
	"bytes"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A session outlives its connection in two cases, in which the peer has read nothing on it: both vats have dialed (see judge), or the peer
// has ended an idle session just when this vat used it again. Then open sends the frames again, on the next connection.

// Bounds for dialing again.
const (
	maxRedials  = 6 // 3 to 6 s in all: longer than it takes the peer to find that an old session is dead
	redialAfter = 100 * time.Millisecond
)

// redialPauses apply after a peer with a lower id has closed the connection.
var redialPauses = clock.Backoff{First: redialAfter, Max: redialAfter << maxRedials}

// unread has the frames that the peer may not have read. It collects them from the beginning of the
// session, or from the moment the session becomes idle, until the next message of the peer.
type unread struct {
	isComplete bool // frames has all of them
	frames     [][]byte
	bytes      int
}

// keepUnread keeps a copy of frame while the peer may never read it. Once both agree on the connection, it keeps Limits.QueueBytes at most.
func (p *peer) keepUnread(frame []byte) {
	u := &p.unread
	if !u.isComplete {
		return
	}
	u.frames, u.bytes = append(u.frames, bytes.Clone(frame)), u.bytes+len(frame)
	if u.bytes > p.all.limits.QueueBytes && (p.state == connAnswered || p.state == connAccepted) {
		*u = unread{}
	}
}

// redial gives the connection up, and dials the peer again after a pause.
func (p *peer) redial(pause time.Duration) {
	p.state = connDialing
	p.redials++
	p.closeConn()
	if pause == 0 {
		p.dial()
		return
	}
	time.AfterFunc(pause, func() { p.do(p.dial) })
}

// receiveIdleAbort handles the Abort of a peer that has ended an idle session. The peer has read nothing that was
// sent since the session was idle, so those messages are sent again.
func (p *peer) receiveIdleAbort() {
	if !p.session.IsIdle() && p.unread.isComplete && p.redials < maxRedials {
		p.redial(0)
		return
	}
	p.session.End(rpc.Disconnect("%s has ended the session, which it did not use", p.name()))
}
