package session

import (
	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// All peers share Limits.PeerBytes, so one can run short through no fault of its own. That must not cost it its session, or the
// references that it has. So the calls and results that would add table entries are refused first, and refusals leave none behind.
// Only an outsider that keeps adding entries in other ways loses its session. A node's tables have their own limits.

// An entry of a table takes about entryBytes. Entries count in steps, so that most messages need not touch the memory that sessions share.
// Package guests has a copy of entryBytes.
const entryBytes, entryStep = 512, 128

const maxOverdraft = 512 << 10 // bytes of an outsider's table entries that don't fit into Limits.PeerBytes; beyond: Abort

// overShare returns the exception for a peer that would take more than its share of the memory for all peers.
func (s *Session) overShare(what string) *rpc.Exception {
	return s.vat.Overloaded("PeerBytes", s.vat.cfg.Limits.PeerBytes, what+" of one peer, beside those of the others")
}

// uncountedBytes returns what the peer's share lacks for its table entries and n more. It is negative if the tables have shrunk.
func (s *Session) uncountedBytes(n int) int {
	return (s.answers.len()+s.exports.len()+s.imports.len()+s.load.pipelined+n)/entryStep*entryStep*entryBytes - s.load.tableBytes
}

// hasRoomForCaps reports whether the peer's share can take the entries for n capabilities.
func (s *Session) hasRoomForCaps(n int) bool {
	if n == 0 {
		return true
	}
	more := s.uncountedBytes(n)
	return more <= 0 && s.load.overdraft == 0 || s.load.share.Fits(max(more, 0))
}

// countEntries counts the table entries in the peer's share. It returns a fault if an outsider has too many that don't fit.
func (s *Session) countEntries() error {
	more := s.uncountedBytes(0)
	if more == 0 && s.load.overdraft == 0 {
		return nil
	}
	if s.load.share.Fits(more) {
		s.load.overdraft = 0
	} else {
		s.load.overdraft = max(s.load.overdraft+more, 0)
	}
	s.load.share.Add(more)
	s.load.tableBytes += more
	if more > 0 && s.load.overdraft > maxOverdraft && !s.IsNode() {
		return s.faultLimit("PeerBytes", s.vat.cfg.Limits.PeerBytes)
	}
	return nil
}

const maxOverdrawn = 128 << 10 // bytes of a peer's markers and revocations that don't fit into Limits.PeerBytes, except a node's small ones; beyond: overloaded

// takeShare counts c, the charge of a call of the peer, and reports whether it fits. A refused marker would break its reference, and
// a refused revocation would leave one working. So those may exceed the share.
func (s *Session) takeShare(call *Call, c *charge) bool {
	size := int(c.bytes)
	switch {
	case s.load.share.Take(size):
		return true
	case !call.Method.Is(builtin.Probe | builtin.Urgent):
		return false
	case s.IsNode() && call.Size <= tinyPayload:
	case c.account != 0, s.load.overdrawn.used.bytes+size > maxOverdrawn:
		return false
	default:
		c.payer = &s.load.overdrawn
		c.session, c.used.bytes = s, c.used.bytes+size
	}
	s.load.share.Add(size)
	return true
}
