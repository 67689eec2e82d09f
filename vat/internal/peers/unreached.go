package peers

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"syscall"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// unreached is a peer that has timed out or has refused this vat, and hasn't connected since. Handoffs don't dial it for
// Limits.Unreached, because their capabilities can be called through the introducers at once.
type unreached struct {
	cause unreachedCause
	err   *rpc.Exception
	until time.Time // zero if handoffs dial it
	run   string    // of a listening client; its next run starts afresh
}

type unreachedCause uint8

const (
	causeRefusal         unreachedCause = iota
	causeOutsiderRefusal                // Only outsiders had introduced this vat, so a node's introduction may succeed.
	causeTimeout                        // After until, handoffs wait only briefly for a dial: see expectSilence.
)

const maxUnreached = 1024 // peers that handoffs avoid (Limits.Unreached); beyond: further peers are dialed on every handoff

// isAvoided reports whether u keeps the new session s from dialing.
func (u unreached) isAvoided(s *session.Session) bool {
	isOtherRun := s.Run() != "" && s.Run() != u.run
	return time.Now().Before(u.until) && !isOtherRun && (u.cause != causeOutsiderRefusal || !s.IsIntroducedByNode())
}

// avoid makes handoffs avoid the peer for Limits.Unreached.
func (p *peer) avoid(cause unreachedCause, err *rpc.Exception) {
	p.remember(unreached{cause: cause, err: err, until: time.Now().Add(p.all.limits.Unreached)})
}

func (p *peer) remember(u unreached) {
	all, now := p.all.unreached, time.Now()
	delete(all, p.id)
	if len(all) >= maxUnreached {
		maps.DeleteFunc(all, func(_ rpc.VatID, u unreached) bool { return !now.Before(u.until) })
	}
	if len(all) < maxUnreached {
		u.run = p.session.Run()
		all[p.id] = u
	}
}

// isTimeout reports whether a dial has exceeded any time limit, such as Limits.Dial or the network's HandshakeTimeout.
func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) || osutil.IsErrno(err, syscall.ETIMEDOUT)
}

// isClosedByPeer reports whether err shows that the other end has closed a connection, and so can be reached.
func isClosedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || osutil.IsErrno(err, syscall.ECONNRESET, syscall.EPIPE)
}
