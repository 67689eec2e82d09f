package session

import (
	"time"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A call is orphaned if it was lost with a session that the peer hasn't aborted. The peer may be cut off, with the call in a queue, and
// nobody can cancel it there. So the membranes that the call has crossed confirm no revocation until the peer must have ended the session, too.
//
// The exception of such a call says so, and reaches a membrane through tail calls and relays in other vats. A method's own error doesn't,
// because a revocation doesn't wait for the other calls that a method makes.

// orphanTime is how long a vat can take to notice a lost connection, with the default of transport.Limits.KeepAlive: a minute without an
// answer to its probes, and another if it has sent data just before the first was over.
const orphanTime = 2 * time.Minute

// An orphanWait is the wait of a membrane for its orphaned calls. It counts in Membrane.departed.
type orphanWait Membrane

func (*orphanWait) defers() bool    { return false }
func (*orphanWait) isCleanup() bool { return true }
func (w *orphanWait) expire()       { (*Membrane)(w).endOrphanWait(nil) }

// AwaitOrphans makes WhenSettled wait until a call that is orphaned now can no longer begin. loss says which connection was lost.
func (m *Membrane) AwaitOrphans(loss error) {
	if m.ignoresOrphans {
		return
	}
	if m.orphansUntil == 0 {
		m.Expect()
	}
	v := m.vat
	m.orphaned = loss
	delete(v.deadlines, m.orphansUntil)
	m.orphansUntil = v.setDeadline(deadline{at: v.now + orphanTime, wait: (*orphanWait)(m)})
}

// IgnoreOrphans makes later calls of WhenSettled not wait for orphaned calls. Those that are waiting get an error.
func (m *Membrane) IgnoreOrphans() {
	m.ignoresOrphans = true
	m.endOrphanWait(m.orphanError())
}

func (m *Membrane) orphanError() error {
	return rpc.Disconnect("a lost call can start until the other node notices the loss, within %v: %v", orphanTime, m.orphaned)
}

func (m *Membrane) endOrphanWait(doubt error) {
	if m.orphansUntil != 0 {
		delete(m.vat.deadlines, m.orphansUntil)
		m.orphansUntil = 0
		m.confirm(doubt)
	}
}

// isOrphaned reports whether err, which may be nil, is the exception of an orphaned call.
func isOrphaned(err error) bool {
	e, _ := err.(*rpc.Exception)
	return e.IsOrphaned()
}

// isOrphaned reports whether c has returned, but its method may yet begin.
func (c *crossing) isOrphaned() bool {
	return c.inner.failure.IsOrphaned() && !c.isCallback && c.membrane.vat.beginsMethod(&c.call)
}

// reportsOrphans reports whether exceptions may say that a call is orphaned at the peer, or behind it. An outsider may be the holder of a
// narrowed reference, who must not be able to delay its revocation. The directory may have dropped a member before its session ends.
func (s *Session) reportsOrphans() bool { return s.relation == Member || s.vat.isMember(s) }
