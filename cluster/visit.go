package cluster

import (
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/vatwork/vatwork/internal/base/osutil"
)

// presence is what a visit has found at the gossip address of a vat.
type presence int

const (
	silent   presence = iota // no answer: the vat may be alive behind a bad link
	present                  // the vat answers
	leaving                  // the vat has left the cluster, and may still answer
	replaced                 // another vat answers
	vacant                   // nothing listens there
)

// A visit is a full exchange with whoever answers at the gossip address of a vat.
type visit struct {
	to    *announcement // the announcement of the vat
	found presence
}

// visit finds out whether the vat of a is at its gossip address.
//
// A probe of memberlist does not tell two vats with the same name apart, but a member lists itself in a full
// exchange. NotifyMerge does not say who sent a list, so the vat also counts as present if another member
// lists it meanwhile. So visit may take a vat that has ended for present, but never the other way around.
func (n *Node) visit(a *announcement) presence {
	v := &visit{to: a, found: replaced}
	n.mu.Lock()
	n.visits[v] = true
	n.mu.Unlock()
	err := n.exchange(a.gossip.String())
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.visits, v)
	switch {
	case err == nil:
		return v.found
	case osutil.SaysErrno(err, syscall.ECONNREFUSED):
		return vacant
	}
	return silent
}

// noteVisits looks for the vats that are being visited in the list of another member. The caller must hold mu.
func (n *Node) noteVisits(peers []*memberlist.Node) {
	for v := range n.visits {
		for _, p := range peers {
			if gossipAddress(p) != v.to.gossip {
				continue
			}
			if a, err := decodePeer(p); err != nil || a.id != v.to.id {
				continue
			}
			if p.State == memberlist.StateAlive {
				v.found = present
			} else if p.State == memberlist.StateLeft && v.found == replaced {
				v.found = leaving
			}
		}
	}
}

// checkPause is the mean time between the checks of two nodes, in a cluster of up to a hundred.
const checkPause = 100 * time.Millisecond

// checkMissingSoon calls checkMissing after a random time. All nodes hear of a missing member at about the
// same time. If they all contacted it at once, it might be too busy to answer probes, and be reported
// again. With random times, most nodes hear that it is alive before they have to ask. The caller must hold mu.
func (n *Node) checkMissingSoon(e *entry) {
	longest := min(time.Duration(n.dir.size()+1)*checkPause, NameHold/3)
	time.AfterFunc(rand.N(longest), func() { n.runLater(func() { n.checkMissing(e) }) })
}

// checkMissing contacts a member that was reported as failed or left, until it is back or does not answer.
// A live member learns of the report from the first exchange, and refutes it. The second exchange brings
// the refutation sooner than gossip does.
func (n *Node) checkMissing(e *entry) {
	isMissing := func() bool {
		n.mu.RLock()
		defer n.mu.RUnlock()
		return n.dir.isMissing(e)
	}
	for isMissing() {
		if found := n.visit(e.announcement); found != present {
			n.conclude(e, found)
			return
		}
		if n.exchange(e.gossip.String()) != nil || !n.holdName(e) {
			return
		}
		// The member answers, but memberlist still takes it for dead, because the false report had the greatest
		// incarnation number. memberlist has to forget the report first.
		if !n.wait(min(n.cfg.Timing.PushPullInterval, NameHold/3)) {
			return
		}
	}
}

// holdName reserves the name of e for another NameHold. It returns false if e is no longer missing.
func (n *Node) holdName(e *entry) (isHeld bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	defer n.notifyLocked()
	return n.dir.holdName(e, time.Now())
}
