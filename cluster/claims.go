package cluster

import (
	"math/rand/v2"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/vatwork/vatwork/transport"
)

// A vat can claim the name or the gossip address of a member. Usually the member has ended: its container was restarted
// without its volume, and so with a new key. memberlist's probes do not notice, because they only contain the name of the
// member, and the new vat answers to that name. But a claim proves nothing, since any member can announce any address. So
// this node contacts the member and sees which vat answers.

// recognize examines a member if another vat has answered its probe. That vat may know no member to announce itself to.
func (n *Node) recognize(peer *memberlist.Node, answered transport.VatID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	e := n.dir.names[peer.Name]
	if e != nil && e.id != answered && e.gossip == gossipAddress(peer) {
		n.examineSoon(e, time.Now())
	}
}

// examineSoon examines e after a random time, because all nodes hear of a claim at about the same time. It does nothing
// within examinePause of the last examination. The caller must hold mu.
func (n *Node) examineSoon(e *entry, now time.Time) {
	delay := rand.N(min(time.Duration(n.dir.size()+1)*checkPause, NameHold/3))
	if e.scheduleExamination(delay, now) {
		time.AfterFunc(delay, func() { n.runLater(func() { n.examine(e) }) })
	}
}

// examine finds out whether the vat of e has ended. It runs when another vat claims the name or the address of e.
func (n *Node) examine(e *entry) {
	if e.id == n.id {
		n.examineRival(e)
		return
	}
	if !n.isCurrent(e) {
		return
	}
	found := n.visit(e.announcement)
	if n.conclude(e, found) || found != present {
		return
	}
	// visit may take a vat that has ended for present: see its comment. So visit both vats again before a warning.
	if rival := n.rivalOf(e); rival != nil && n.visit(e.announcement) == present && n.visit(rival) == present {
		n.warnOfRival(e.announcement, rival)
	}
}

// conclude reports whether the vat of e has ended, judging by what a visit has found. If so, it gives the name to the vat
// that claims it.
func (n *Node) conclude(e *entry, found presence) (hasEnded bool) {
	n.mu.Lock()
	hasEnded = e.conclude(found)
	n.mu.Unlock()
	if !hasEnded {
		return false
	}
	if rival := n.rivalOf(e); rival != nil {
		// The first exchange may only tell the rival which incarnation number it has to exceed.
		for range 2 {
			_ = n.exchange(rival.gossip.String()) // If it fails, e stays current.
			if !n.isCurrent(e) {
				return true
			}
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	e.reconsider()
	return true
}

func (n *Node) isCurrent(e *entry) bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.dir.isCurrent(e)
}

// rivalOf returns the vat that claimed the name of e last, or nil.
func (n *Node) rivalOf(e *entry) *announcement {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return e.rivalAt(time.Now())
}

// meetNamesake handles a peer with the name of this node. It ignores announcements without a valid signature.
func (n *Node) meetNamesake(peer *memberlist.Node) {
	a, err := decodePeer(peer)
	if err != nil || a.id.IsPlain() != n.id.IsPlain() || a.verify() != nil {
		return
	}
	if a.id == n.id {
		n.meetCopy(a)
		return
	}
	now := time.Now()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refused[causeNameTaken]++
	self := n.dir.names[n.name]
	n.dir.claim(self, a, now)
	n.examineSoon(self, now)
}

// examineRival finds out whether the other vat with this node's name is still alive. self is the entry of this node.
func (n *Node) examineRival(self *entry) {
	rival := n.rivalOf(self)
	if rival == nil {
		return
	}
	switch n.visit(rival) {
	case present:
		n.warnOfRival(self.announcement, rival)
	case replaced, vacant:
		n.mu.Lock()
		defer n.mu.Unlock()
		self.dropRival(rival)
		n.notifyLocked()
	}
}

// rival returns the other vat with this node's name, or nil.
func (n *Node) rival() *announcement {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.dir.names[n.name].rivalAt(time.Now())
}

func (n *Node) warnOfRival(known, rival *announcement) {
	n.logger.Warn("cluster: two live vats have the same name, and each member sees one of them: start one with another name",
		"name", known.name, "vat", string(known.id), "gossip", known.gossip.String(),
		"other", string(rival.id), "otherGossip", rival.gossip.String())
}
