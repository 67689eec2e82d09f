package peers

import (
	"maps"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file classifies each peer as a member, a client on the allowlist, or a guest. The class decides what is redacted from the
// messages that the peer receives:
//
//   - Only members, control sockets and trusted listeners get the private parts of errors, such as a panic's value. All others, who are
//     called strangers, get the error's type and codes: see rpc.Exception.ForStranger.
//   - Guests also don't get implicit metadata, which the runtime has added or a tail call has inherited, apart from a trace's IDs:
//     see rpc.CallContext.ForGuest.
//   - Nor do guests get the fields that a program has passed on without knowing them: see wire.Marks.
//
// A node looks that up in its directory. A client has neither list, and a peer's Hello proves nothing. So it trusts the vats that its
// program has dialed, and those that a trusted peer has introduced as no guests. A call thus reveals the same on a direct connection
// as through the introducer.

// An allowlist is a Directory that also knows the clients that a cluster trusts.
type allowlist interface {
	IsAllowed(id transport.VatID) bool
}

// IsMember reports whether id is this vat or a member of its cluster. Without a cluster, only two-party peers are not.
func (ps *Peers) IsMember(id rpc.VatID) bool {
	if members, isCluster := ps.cfg.Directory.(namer); isCluster {
		return id == ps.self || members.NameOf(transport.VatID(id)) != ""
	}
	return !transport.VatID(id).IsTwoParty()
}

// IsTrusted reports whether the peer of s may learn internal names, in a turn.
func IsTrusted(s *session.Session) bool { return peerOf(s).isTrusted() }

// isTrusted reports whether the peer gets the whole text of errors: members of the cluster do, and the peers of a control socket.
func (p *peer) isTrusted() bool {
	if p.listener.IsTrusted || p.listener.isControl {
		return true
	}
	if _, knowsMembers := p.all.cfg.Directory.(namer); p.all.isClient && !knowsMembers {
		return !transport.VatID(p.id).IsTwoParty() && !p.isGuest() && !isClient(p.hello.Addrs())
	}
	return p.all.IsMember(p.id)
}

// IsGuest implements session.Config.IsGuest. The vat need not be connected.
func (ps *Peers) IsGuest(id rpc.VatID) bool {
	if p := ps.live[id]; p != nil {
		return p.isGuest()
	}
	return !ps.vouchedFor[id] && ps.isUnlisted(id)
}

// isUnlisted reports whether the directory knows id neither as a member nor as an allowed client.
func (ps *Peers) isUnlisted(id rpc.VatID) bool {
	if _, knowsMembers := ps.cfg.Directory.(namer); !knowsMembers {
		return ps.isClient
	}
	list, hasList := ps.cfg.Directory.(allowlist)
	return !ps.IsMember(id) && !(hasList && list.IsAllowed(transport.VatID(id)))
}

// Introduced implements session.Config.Introduced. The latest introduction counts, because allowlists change.
func (ps *Peers) Introduced(by *session.Session, third rpc.VatID, isGuest bool) {
	if ps.isClient && !ps.IsGuest(by.Peer()) && !ps.chosen[third] {
		ps.vouchFor(third, !isGuest)
	}
}

// Choose makes a client trust a vat that its program has asked for by ID, as it does its nodes. No introduction changes that.
func (ps *Peers) Choose(id rpc.VatID) {
	if _, isNode := ps.cfg.Directory.(allowlist); !isNode && !transport.VatID(id).IsTwoParty() {
		ps.vouchFor(id, true)
		ps.chosen[id] = true
	}
}

// vouchFor records whether a client trusts a vat. Beyond twice the limit of sessions, it forgets those that aren't connected.
func (ps *Peers) vouchFor(id rpc.VatID, isTrusted bool) {
	if p := ps.live[id]; p != nil {
		p.isVouchedFor = isTrusted
	}
	if !isTrusted {
		delete(ps.vouchedFor, id)
		return
	}
	if len(ps.vouchedFor) >= 2*ps.limits.Sessions {
		isGone := func(other rpc.VatID, _ bool) bool { return ps.live[other] == nil }
		maps.DeleteFunc(ps.vouchedFor, isGone)
		maps.DeleteFunc(ps.chosen, isGone)
	}
	ps.vouchedFor[id] = true
}
