package cluster

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

// message is what a node tells others besides its announcement. Each field may be nil.
type message struct {
	decisions []*decision
	copy      *announcement // announces a second process with the key of the receiver
	goodbye   *goodbye

	departures []departure   // only in full exchanges
	clock      *clockReading // the same
}

// receive handles a message from another member.
func (n *Node) receive(b []byte) {
	m, err := decodeMessage(b)
	if err != nil {
		n.logger.Warn("cluster: malformed message ignored", "err", err)
		return
	}
	// The oldest first: a decision counts even if its author was expelled later, but the directory refuses it once it knows of that expulsion.
	slices.SortFunc(m.decisions, func(a, b *decision) int { return cmp.Compare(a.stamp, b.stamp) })
	for _, d := range m.decisions {
		if err := n.apply(d, time.Now()); err != nil {
			n.logger.Warn("cluster: expulsion ignored", "peer", string(d.vat), "by", string(d.by), "err", err)
		}
	}
	if m.copy != nil && m.copy.id == n.id && m.copy.gossip != n.at && m.copy.verify() == nil {
		n.meetCopy(m.copy)
	}
	if m.goodbye != nil {
		n.receiveGoodbye(m.goodbye)
	}
	if len(m.departures) > 0 {
		n.receiveDepartures(m.departures)
	}
	if m.clock != nil {
		n.compareClock(m.clock)
	}
}

// encodeDecisions adds all decisions to m, and encodes it. It returns nil if there is nothing to tell.
func (n *Node) encodeDecisions(m message) []byte {
	n.mu.RLock()
	m.decisions = slices.Collect(maps.Values(n.dir.decisions))
	n.mu.RUnlock()
	if len(m.decisions) == 0 && m.goodbye == nil && len(m.departures) == 0 && m.clock == nil {
		return nil
	}
	return m.encode()
}

// broadcast queues a message for all other members. The caller must not hold mu, which the queue takes.
func (n *Node) broadcast(subject string, m message) {
	n.broadcasts.QueueBroadcast(&broadcast{subject, m.encode()})
}

// broadcast is an encoded message in the queue for other members. A newer one about the same subject replaces it.
type broadcast struct {
	subject string
	message []byte
}

// Invalidates implements memberlist.Broadcast.
func (b *broadcast) Invalidates(other memberlist.Broadcast) bool {
	o, ok := other.(*broadcast)
	return ok && o.subject == b.subject
}

// Name implements memberlist.NamedBroadcast.
func (b *broadcast) Name() string { return b.subject }

// Message implements memberlist.Broadcast.
func (b *broadcast) Message() []byte { return b.message }

// Finished implements memberlist.Broadcast.
func (b *broadcast) Finished() {}
