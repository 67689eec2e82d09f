package session

import (
	"net/netip"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// This file has every decision that depends on what the peer is. Package peers finds that out, and the rest of the vat asks the methods
// below, which TestPeerRelation in tests/repo checks.
//
// There are two sources, which can disagree for a moment. The Relation is set when the session connects, and again if a member has connected
// before the directory knew it. It doesn't change when a member leaves. IsInCluster and isGuest ask the directory and the allowlist now.
// peers/trust.go says what guests don't get.

// A Relation says what the peer is to this vat, and so which of its claims this vat believes.
type Relation uint8

const (
	// Outsider is any other peer, and each one before its connection is made.
	Outsider Relation = iota
	// Member is a peer in this vat's directory. It is believed about the callers of the calls that it passes on.
	Member
	// Gateway is a node to which this vat is a client. As with a member, what it passes on counts against each caller's limits.
	Gateway
	// FellowClient is a client to which this vat is a client, too.
	FellowClient
)

// SetRelation sets the relation of a peer that Locate hasn't found in the directory.
func (s *Session) SetRelation(r Relation) { s.relation = r }

// setListed is called by Locate.
func (s *Session) setListed(isListed bool) {
	if s.relation = Outsider; isListed {
		s.relation = Member
	}
}

// WasListed reports whether the directory had the peer as a member. Its calls then name their original callers truthfully, and it is no guest.
func (s *Session) WasListed() bool { return s.relation == Member }

// IsUnplaced reports whether the peer may be a node that the directory didn't know yet.
func (s *Session) IsUnplaced() bool { return s.relation == Outsider }

// IsNode reports whether the peer passes calls on for many callers, and keeps each of them within its limits.
func (s *Session) IsNode() bool { return s.relation == Member || s.relation == Gateway }

// isOwnNode reports whether this vat is a client of the peer. That session may be all that it has.
func (s *Session) isOwnNode() bool { return s.relation == Gateway }

// isFellowClient reports whether both vats are clients. A client refuses those whom another client introduces.
func (s *Session) isFellowClient() bool { return s.relation == FellowClient }

// IsInCluster reports whether the peer is a member now.
func (s *Session) IsInCluster() bool { return s.vat.cfg.IsMember == nil || s.vat.cfg.IsMember(s.peer) }

// getsDirectoryUpdates reports whether the peer is in the cluster's directories, and follows them. A stopping one has left.
func (s *Session) getsDirectoryUpdates() bool {
	return s.WasListed() && s.vat.Drain.peerToken(s.peer) == nil
}

// takesBranches reports whether the peer can check calls for a membrane of this vat, and may make a revocation wait.
func (s *Session) takesBranches() bool {
	return s.IsOpen() && s.has(Permits) && s.relation <= Member && !s.DialsOnly() && s.IsInCluster()
}

// reportsOrphans reports whether exceptions may say that a call is orphaned at the peer, or behind it. An outsider may be the holder of a
// narrowed reference, who must not be able to delay its revocation. The directory may have dropped a member before its session ends.
func (s *Session) reportsOrphans() bool { return s.WasListed() || s.IsInCluster() }

// SetRemoteAddr records the other end of the session's TCP connection. It is called before Open.
func (s *Session) SetRemoteAddr(a netip.AddrPort) { s.remoteAddr = a }

// RemoteAddr returns the value of SetRemoteAddr. The methods that the peer has called need no turn for it.
func (s *Session) RemoteAddr() netip.AddrPort { return s.remoteAddr }

// RemoteAddr is Session.RemoteAddr for the session with peer, if there is one.
func (v *Core) RemoteAddr(peer rpc.VatID) netip.AddrPort {
	if s := v.sessions[peer]; s != nil {
		return s.remoteAddr
	}
	return netip.AddrPort{}
}

// SetGuest says whether the peer is a guest: neither a member nor a trusted client. The calls of a guest that this vat passes on are
// marked as a guest's.
func (s *Session) SetGuest(isGuest bool) {
	if s.isGuest.Load() != isGuest {
		s.isGuest.Store(isGuest)
	}
}

// IsGuest returns the value of SetGuest, or false if s is nil. It needs no turn.
func (s *Session) IsGuest() bool { return s != nil && s.isGuest.Load() }

func (v *Core) isGuest(id rpc.VatID) bool { return v.cfg.IsGuest != nil && v.cfg.IsGuest(id) }

// noteIntroduction reports that the peer has named a third vat.
func (s *Session) noteIntroduction(third rpc.VatID, isGuest bool) {
	if introduced := s.vat.cfg.Introduced; introduced != nil {
		introduced(s, third, isGuest)
	}
}

// awaitOf returns an Await that names the peer to a third vat.
func (s *Session) awaitOf(nonce rpc.Nonce) *rpc.Await {
	return &rpc.Await{Recipient: s.peer, Nonce: nonce, IsGuest: s.vat.isGuest(s.peer)}
}

// markIfGuests tells the next vat that a guest has written the parameters of c.
func (c *Call) markIfGuests() {
	if c.From.IsGuest() {
		if content, ok := c.Content.(rpc.GuestContent); ok {
			content.MarkAsGuests()
		}
	}
}

// A referral says who has introduced this vat to the peer. Hosts admit more peers on a node's word than on an outsider's.
type referral uint8

const (
	notReferred referral = iota
	referredByOutsider
	referredByNode
)

// refer records that the peer of introducer has introduced this vat to the peer of s. introducer is nil if its session has ended.
func (s *Session) refer(introducer *Session) {
	if introducer != nil && introducer.IsNode() {
		s.referral = referredByNode
	} else {
		s.referral = max(s.referral, referredByOutsider)
	}
}

// IsIntroduced reports whether this vat was introduced to the peer in this session: for a handoff, or a forwarded call.
func (s *Session) IsIntroduced() bool { return s.referral != notReferred }

// IsIntroducedByNode reports whether a node has made one of those introductions.
func (s *Session) IsIntroducedByNode() bool { return s.referral == referredByNode }
