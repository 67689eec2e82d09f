package cluster

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3"
	"github.com/hashicorp/memberlist"
)

// message is what a node tells others besides its announcement. Each field may be nil.
type message struct {
	decisions []*decision
	copy      *announcement // announces a second process with the key of the receiver
	goodbye   *goodbye
}

func (*message) size() capnp.ObjectSize { return capnp.ObjectSize{PointerCount: 3} }

// code implements coded.
func (m *message) code(x coder) {
	list := x.list(0, len(m.decisions), (*decision)(nil).size(), maxDecisions, "expulsions")
	if !x.writes {
		m.decisions = make([]*decision, list.Len())
	}
	for i := range list.Len() {
		if !x.writes {
			m.decisions[i] = &decision{}
		}
		m.decisions[i].code(coder{list.Struct(i), x.writes, x.err})
	}
	if x.has(1, m.copy != nil) {
		m.codeCopy(x.child(1, capnp.ObjectSize{PointerCount: 3}))
	}
	if x.has(2, m.goodbye != nil) {
		if !x.writes {
			m.goodbye = &goodbye{}
		}
		m.goodbye.code(x.child(2, m.goodbye.size()))
	}
}

func (m *message) codeCopy(x coder) {
	var name, gossip string
	var meta []byte
	var err error
	if x.writes {
		name, gossip = m.copy.name, m.copy.gossip.String()
		meta, err = encode(m.copy)
	}
	x.text(0, &name)
	x.text(1, &gossip)
	x.data(2, &meta)
	if !x.writes {
		at, _ := netip.ParseAddrPort(gossip) // decodeAnnouncement refuses an invalid one.
		m.copy, err = decodeAnnouncement(name, at, meta)
	}
	x.note(err)
}

// decodeMessage reads a Message from any sender. It verifies no signature, and keeps nothing of b.
func decodeMessage(b []byte) (*message, error) {
	m := &message{}
	return m, decode(b, m, maxDecisions*1024)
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
}

// encodeDecisions returns a message with all decisions, and with g unless g is nil. It returns nil if there is nothing to
// tell.
func (n *Node) encodeDecisions(g *goodbye) []byte {
	n.mu.RLock()
	m := message{decisions: slices.Collect(maps.Values(n.dir.decisions)), goodbye: g}
	n.mu.RUnlock()
	if len(m.decisions) == 0 && g == nil {
		return nil
	}
	return n.encode(&m)
}

// encode returns a message as it is sent. It only fails for contents that this node should not have.
func (n *Node) encode(m coded) []byte {
	b, err := encode(m)
	if err != nil {
		n.logger.Error("cluster: cannot encode a message", "err", err)
	}
	return b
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
