package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	// doubtAfter is how many members in a row have to list another vat by this node's name before a node that was
	// accepted counts as refused. Members can disagree, for example after two clusters have merged.
	doubtAfter = 5

	// warnAfter is how long a node is refused before it warns. The others need a moment to find out that the
	// former vat with its name has ended.
	warnAfter = 5 * time.Second
)

// acceptance says whether the other members list this node by its name, or another vat.
type acceptance struct {
	wasAccepted bool          // a member has listed this node, or nobody with its name
	other       *announcement // the announcement of the other vat, or nil
	otherLives  bool          // the members list the other vat as alive
	times       int           // how many members in a row have listed the other vat
	since       time.Time     // when the first of them did
	isReported  bool          // there was a warning
}

// isRefused reports whether the other members do not accept this node.
func (a *acceptance) isRefused() bool {
	switch {
	case a.other == nil:
		return false
	case a.wasAccepted:
		return a.times >= doubtAfter
	}
	// A name is usually free if its vat has ended. The first member could not know yet that this node wants it.
	return a.otherLives || a.times > 1
}

// noteAcceptance looks for the name of this node in the list of another member. It returns the announcement if
// the name stands for this node. The caller must hold mu.
func (n *Node) noteAcceptance(peers []*memberlist.Node, now time.Time) (own *announcement) {
	s := &n.acceptance
	i := slices.IndexFunc(peers, func(p *memberlist.Node) bool { return p.Name == n.name })
	if i < 0 {
		// The member made its list before the exchange in which it learns of this node.
		s.wasAccepted = s.wasAccepted || s.other == nil
		return nil
	}
	listed, err := decodePeer(peers[i])
	isAlive := peers[i].State == memberlist.StateAlive
	switch {
	case err != nil:
	case listed.id != n.id:
		if s.other == nil {
			s.since = now
		}
		s.other, s.otherLives, s.times = listed, isAlive, s.times+1
	case isAlive:
		s.wasAccepted, s.other, s.times = true, nil, 0
		return listed
	}
	return nil
}

// Accepted returns nil if other members accept this node, or if none answers. It fails if another vat holds its
// name, and for a new node whose seeds have other gossip keys or another cluster name. The node keeps trying.
func (n *Node) Accepted() error {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if !n.acceptance.isRefused() {
		return n.turnedAwayLocked()
	}
	return n.refusalLocked()
}

// hasLostName reports whether the other members know another live vat by the name of this node.
func (n *Node) hasLostName() bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	s := &n.acceptance
	return s.isRefused() && s.otherLives && s.other.gossip != n.at
}

// notAccepted is the error of a node whose announcement other members refuse.
type notAccepted struct{ cause *refusalError }

func (e *notAccepted) Error() string {
	return "cluster: the other members do not accept this node: " + e.cause.Detail
}
func (e *notAccepted) Unwrap() error { return e.cause }

// refusalLocked returns why other members refuse this node. The caller must hold mu.
func (n *Node) refusalLocked() error {
	other := n.acceptance.other
	var detail string
	switch {
	case other.gossip == n.at:
		detail = fmt.Sprintf("they know the name %s for vat %s, which had the address %s before. They notice within seconds",
			n.name, other.id.Short(), n.at)
	case n.acceptance.otherLives:
		detail = fmt.Sprintf("they know the name %s for vat %s at %s. If it is running, stop it, or start this node with another "+
			"name. If it has ended, they notice within a minute",
			n.name, other.id.Short(), other.gossip)
	default:
		detail = fmt.Sprintf("they reserve the name %s for vat %s at %s, which has ended or cannot be reached, for up to %v",
			n.name, other.id.Short(), other.gossip, NameHold)
	}
	return &notAccepted{&refusalError{Cause: causeNameTaken, Name: n.name, ID: n.id, Detail: detail}}
}

// checkAcceptance reports whether this node is in doubt: the last member has listed another vat by the node's
// name. If so, it contacts a member.
func (n *Node) checkAcceptance() (isInDoubt bool) {
	n.mu.Lock()
	s := &n.acceptance
	isInDoubt = s.other != nil
	var refusal error
	if s.isRefused() && !s.isReported && time.Since(s.since) >= warnAfter {
		s.isReported, refusal = true, n.refusalLocked()
	}
	isOver := s.isReported && !isInDoubt
	if isOver {
		s.isReported = false
	}
	n.mu.Unlock()
	switch {
	case refusal != nil:
		n.logger.Warn("cluster: this node is not a member yet", "err", refusal)
	case isOver:
		n.logger.Info("cluster: the other members accept this node")
	}
	if isInDoubt {
		n.runLater(func() { n.contactOne(n.others(), 0) })
	}
	return isInDoubt
}
