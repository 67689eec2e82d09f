package cluster

import (
	"cmp"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

// A copy is a second process with the key of this node, for example after a machine was cloned. The
// other members believe the announcement with the greatest seq, which at first is that of the later
// process. The earlier process then announces itself again, with a greater seq. When it no longer
// answers, the later process does the same.

// firstSeq returns the seq of the first announcement of the process that made a.
func (a *announcement) firstSeq() uint64 { return cmp.Or(a.started, a.seq) }

// meetCopy handles an announcement of this node's own vat from another address. It ignores older ones:
// those are from an earlier run, or from a copy that has not heard of this node yet.
func (n *Node) meetCopy(other *announcement) {
	n.mu.RLock()
	older := other.seq <= n.self.seq
	n.mu.RUnlock()
	if !older {
		n.runLater(func() { n.settle(other) })
	}
}

// settle decides whether the cluster should believe this node or other, which it believes now.
func (n *Node) settle(other *announcement) {
	n.settling.Lock()
	defer n.settling.Unlock()
	former := n.copy
	if other.seq <= n.self.seq || former != nil && former.seq >= other.seq {
		return
	}
	n.copy = other // before the call of answers, during which the same announcement may arrive again
	lives, first := n.answers(other), n.self.firstSeq() < other.firstSeq()
	if lives && (former == nil || former.gossip != other.gossip) {
		n.logger.Error("cluster: two nodes have the same key: give the copy a new one",
			"name", n.name, "gossip", n.at.String(), "other", other.name, "otherGossip", other.gossip.String(), "otherIsCopy", first)
	}
	if first || !lives {
		n.announceAgain(other.seq + 1)
	} else if n.cfg.OnDuplicate != nil {
		n.cfg.OnDuplicate(false, n.self.seq)
	}
	if !lives {
		n.copy = nil
	}
}

// checkCopy finds out whether the other node with the key of this node has stopped. If so, the cluster believes
// this node again.
func (n *Node) checkCopy() {
	if !n.settling.TryLock() {
		return // the last check is still waiting for an answer
	}
	defer n.settling.Unlock()
	if n.copy == nil || n.answers(n.copy) {
		return
	}
	n.logger.Info("cluster: the other node with this key no longer answers", "otherGossip", n.copy.gossip.String())
	if n.copy.seq > n.self.seq {
		n.announceAgain(n.copy.seq + 1)
	}
	n.copy = nil
}

// answers reports whether the copy that announced a still runs. If this node or another vat has the address in a,
// then a is from an earlier run.
func (n *Node) answers(a *announcement) bool {
	n.mu.RLock()
	e := n.dir.at(a.gossip)
	isReused := a.gossip == n.at || e != nil && e.state == Alive && e.id != n.id
	n.mu.RUnlock()
	return !isReused && n.visit(a) == present
}

// announceAgain replaces this node's announcement by one with a greater seq. The caller must hold
// settling.
func (n *Node) announceAgain(seq uint64) {
	self := *n.self
	self.started, self.seq = self.firstSeq(), seq
	self.signature = n.cfg.sign(self.statement())
	now := time.Now()
	n.mu.Lock()
	n.self = &self
	n.dir.remember(&self, now)
	n.dir.join(&self, now)
	n.notifyLocked()
	n.mu.Unlock()
	if n.cfg.OnDuplicate != nil {
		n.cfg.OnDuplicate(true, seq)
	}
	n.gossipAgain()
}

// gossipAgain makes memberlist send the announcement again, with a greater incarnation number.
func (n *Node) gossipAgain() {
	n.updating.Lock() // UpdateNode is not safe for concurrent use
	defer n.updating.Unlock()
	if !n.isListed() { // UpdateNode would panic. The node has left, or memberlist has forgotten it.
		return
	}
	// UpdateNode queues the message, and fails because it has no time to wait until it is sent.
	_ = n.list.UpdateNode(time.Nanosecond)
}

// isListed reports whether memberlist lists this node as alive.
func (n *Node) isListed() bool {
	return slices.ContainsFunc(n.list.Members(), func(m *memberlist.Node) bool { return m.Name == n.name })
}

// beListed makes memberlist list this node at its start. If a message about the last run comes at the wrong moment, memberlist considers the node dead,
// and forgets it a second later.
func (n *Node) beListed() {
	for tries := 0; tries < 10 && !n.isListed(); tries++ {
		_ = n.list.UpdateNode(time.Nanosecond)
	}
}

// notifyFormer sends a member a newer announcement of its own vat, from another address. If the member was an
// earlier run that has ended, nobody gets the packet.
func (n *Node) notifyFormer(former memberlist.Address, newer *announcement) {
	if err := n.list.SendToAddress(former, (&message{copy: newer}).encode()); err != nil {
		n.logger.Debug("cluster: cannot reach an earlier run of a vat", "err", err)
	}
}
