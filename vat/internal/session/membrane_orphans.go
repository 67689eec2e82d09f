package session

import (
	"errors"
	"slices"
	"time"

	"github.com/vatwork/vatwork/internal/base/stop"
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

// ErrNoListener is the cause of a session's error if the peer's machine has refused the connection, as it does after a crash.
var ErrNoListener = errors.New("nothing listens at the peer's addresses")

// An orphanWait is the wait of a membrane for orphaned calls. It counts in Membrane.departed. It dials the peer, because a
// refused connection or a restart shows that the calls are gone. A new session alone doesn't, because the peer may have passed them on.
type orphanWait struct {
	membrane *Membrane
	loss     *rpc.Exception // of the latest call
	until    time.Duration  // by Core.now
	deadline int            // a key in Core.deadlines
	session  *Session       // a later one with the loss's peer, or nil
}

// AwaitOrphans makes WhenSettled wait until the calls that were lost for the given reason can no longer begin.
func (m *Membrane) AwaitOrphans(loss *rpc.Exception) {
	if m.ignoresOrphans {
		return
	}
	until := m.vat.now + orphanTime
	for _, w := range m.orphans {
		if w.loss.LostPeer() == loss.LostPeer() {
			w.loss, w.until, w.session = loss, until, nil
			return
		}
	}
	w := &orphanWait{membrane: m, loss: loss, until: until}
	m.orphans = append(m.orphans, w)
	m.Expect()
	w.awaitTick()
}

// IgnoreOrphans makes later calls of WhenSettled not wait for orphaned calls. Those that are waiting get an error.
func (m *Membrane) IgnoreOrphans() {
	m.ignoresOrphans = true
	for len(m.orphans) > 0 {
		m.orphans[0].end(m.orphans[0].err())
	}
}

func (w *orphanWait) awaitTick() {
	v := w.membrane.vat
	w.deadline = v.setDeadline(deadline{at: v.now, wait: w})
}

func (*orphanWait) defers() bool    { return false }
func (*orphanWait) isCleanup() bool { return true }

// expire implements expirer.
func (w *orphanWait) expire() {
	v, s, peer := w.membrane.vat, w.session, w.loss.LostPeer().ID
	if v.now >= w.until || w.isConfirmed() {
		w.end(nil)
		return
	}
	w.awaitTick()
	if (s == nil || s.hasEnded()) && peer != "" && peer != v.cfg.ID && v.hasRoomForSession(peer) {
		w.session = v.Session(peer)
		w.session.AddAddresses(w.loss.LostAddresses)
	}
	// A stop waits for the first dial only. The rest of the wait would use up its grace period.
	isFirstDial := s == nil && w.session != nil
	if m := w.membrane; len(m.waiters) > 0 && v.Drain.Phase() > stop.Serving && !isFirstDial {
		m.doubt = w.err()
		m.tellWaiters()
	}
}

// isConfirmed reports whether the peer is known to have none of the calls any more.
func (w *orphanWait) isConfirmed() bool {
	s := w.session
	if s == nil {
		return false
	}
	return errors.Is(s.Err(), ErrNoListener) || s.epoch > w.loss.LostPeer().Epoch
}

// SetEpoch records the epoch of the peer's Hello, which increases with each of its restarts.
func (s *Session) SetEpoch(epoch uint64) { s.epoch = epoch }

func (w *orphanWait) err() error {
	return rpc.Disconnect("a lost call can start until the other node notices the loss, within %v: %v", orphanTime, w.loss)
}

func (w *orphanWait) end(doubt error) {
	m := w.membrane
	delete(m.vat.deadlines, w.deadline)
	m.orphans = slices.DeleteFunc(m.orphans, func(other *orphanWait) bool { return other == w })
	m.confirm(doubt)
}

// lossOf returns the error with which s ends now.
func (s *Session) lossOf(err error) *rpc.Exception {
	loss := disconnected(err).Lost(s.peer)
	switch {
	case !s.IsOpen() || s.isAborted || errors.Is(loss, rpc.ErrClosed) || !s.reportsOrphans():
		return loss.NotOrphaned()
	case s.DialsOnly():
		return loss.OrphanedAt(rpc.LostPeer{}, nil)
	}
	return loss.OrphanedAt(rpc.LostPeer{ID: s.peer, Epoch: s.epoch}, s.Addresses())
}

// isOrphaned reports whether c has returned, but its method may yet begin.
func (c *crossing) isOrphaned() bool {
	return c.inner.failure.IsOrphaned() && !c.isCallback && c.membrane.vat.beginsMethod(&c.call)
}

// reportsOrphans reports whether exceptions may say that a call is orphaned at the peer, or behind it. An outsider may be the holder of a
// narrowed reference, who must not be able to delay its revocation. The directory may have dropped a member before its session ends.
func (s *Session) reportsOrphans() bool { return s.relation == Member || s.vat.isMember(s) }
