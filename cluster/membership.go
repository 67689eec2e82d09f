package cluster

import (
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/memberlist"
)

// memberlist calls admit, join, joinEarly and depart with its lock held.

// admit verifies the announcement of a peer. Its error is a *refusalError, which it counts.
func (n *Node) admit(peer *memberlist.Node) error {
	a, err := decodePeer(peer)
	if err == nil && a.id == n.id && a.verify() == nil {
		n.meetCopy(a) // It has another name than this node: see gossip.NotifyAlive.
		err = &refusalError{Cause: causeStale, Name: a.name, ID: a.id, Detail: "the vat is this node, named " + n.name}
	}
	if err == nil && a.gossip == n.at {
		err = &refusalError{Cause: causeDisplaced, Name: a.name, ID: a.id, Detail: "this node has its gossip address " + a.gossip.String()}
	}
	now := time.Now()
	n.mu.Lock()
	if err == nil {
		known := n.dir.vats[a.id]
		isNewRun := known != nil && a.seq > known.seq
		if err = n.dir.admit(a, now); err == nil && isNewRun {
			n.runLater(func() { n.meetNewRun(a) })
		}
	}
	refusal, isRefused := errors.AsType[*refusalError](err)
	if isRefused {
		n.refused[refusal.Cause]++
		if refusal.Cause == causeNameTaken {
			n.examineSoon(n.dir.names[a.name], now)
		}
	}
	n.mu.Unlock()
	if isRefused && refusal.Cause.isFault() {
		n.logger.Warn("cluster: vat refused as a member", "gossip", gossipAddress(peer).String(), "err", err)
	}
	return err
}

// meetNewRun makes a full exchange with a restarted member, unless memberlist has accepted it. memberlist ignores a member
// whose incarnation number has gone back. The exchange shows the member its old number, so that it picks a higher one.
func (n *Node) meetNewRun(a *announcement) {
	n.list.NumMembers() // waits for memberlist's lock, and so for its decision
	n.mu.RLock()
	e := n.dir.live(a.id)
	isAccepted := e != nil && e.seq >= a.seq
	n.mu.RUnlock()
	if !isAccepted {
		n.contactOne([]string{a.gossip.String()}, 0)
	}
}

// join adds an admitted peer to the directory, or updates its entry.
func (n *Node) join(peer *memberlist.Node) {
	if a, err := decodePeer(peer); err == nil && peer.Name != n.name {
		n.update(func(now time.Time) []event { return n.dir.join(a, now) })
	}
}

// joinEarly adds a peer that memberlist does not accept yet, because another gossip address has its name: a newer run of
// the same vat, or the next vat with that name. memberlist first has to declare the former one dead, and until then callers
// would dial a dead address. When memberlist does so, depart calls replaceFormer.
//
// joinEarly also notifies the former run of the same vat, which may still be alive: see meetCopy.
func (n *Node) joinEarly(former, peer *memberlist.Node) {
	a, err := decodePeer(peer)
	if err != nil {
		return
	}
	n.update(func(now time.Time) []event {
		if e := n.dir.names[a.name]; e != nil && e.id != a.id {
			return n.dir.joinEarly(a, now) // The vat of e has ended, or admit would have refused the peer.
		}
		to := former.FullAddress()
		n.runLater(func() { n.notifyFormer(to, a) })
		if !n.dir.restarted(a) {
			return nil
		}
		return n.dir.joinEarly(a, now)
	})
}

// depart records that a member, which may be this node, has failed or left.
func (n *Node) depart(peer *memberlist.Node, state State) {
	n.update(func(now time.Time) []event {
		e := n.dir.names[peer.Name]
		if e != nil && e.state == Alive && e.isEarly {
			n.replaceFormer(e, state)
			return nil
		}
		return n.departLocked(e, state, now)
	})
}

// departLocked records that the vat of e has failed or left, unless e is nil or no longer current. It returns the events for update.
func (n *Node) departLocked(e *entry, state State, now time.Time) []event {
	if e == nil || !n.dir.isCurrent(e) || !n.dir.depart(e.name, state, now) || e.id == n.id {
		return nil
	}
	n.checkMissingSoon(e)
	return []event{{id: e.id, state: state, reason: fmt.Sprintf("cluster: member %s no longer answers at %s", e.name, e.gossip)}}
}

// replaceFormer makes memberlist accept e, which joinEarly has added, after the former member with that name has
// failed or left. memberlist has not probed e so far. If e does not answer, it has departed, too.
func (n *Node) replaceFormer(e *entry, state State) {
	n.runLater(func() {
		_ = n.exchange(e.gossip.String()) // If this succeeds, memberlist has called join.
		n.departUnlessAccepted(e, state)
	})
	time.AfterFunc(NameHold, func() { n.departUnlessAccepted(e, state) }) // runLater may drop the task.
}

// departUnlessAccepted records that the vat of e has failed or left, unless join has replaced the entry.
func (n *Node) departUnlessAccepted(e *entry, state State) {
	n.update(func(now time.Time) []event { return n.departLocked(e, state, now) })
}
