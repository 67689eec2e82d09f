package cluster

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/vatwork/vatwork/transport"
)

// gossip has the methods of a node that memberlist calls. memberlist holds its own lock during most of them, so they must
// neither call memberlist nor wait for a goroutine that does.
type gossip struct{ node *Node }

// NodeMeta implements memberlist.Delegate. Start has checked the size.
func (g *gossip) NodeMeta(int) []byte {
	g.node.mu.RLock()
	defer g.node.mu.RUnlock()
	return g.node.self.encode()
}

// NotifyMsg implements memberlist.Delegate.
func (g *gossip) NotifyMsg(message []byte) { g.node.receive(message) }

// GetBroadcasts implements memberlist.Delegate.
func (g *gossip) GetBroadcasts(overhead, limit int) [][]byte {
	return g.node.broadcasts.GetBroadcasts(overhead, limit)
}

// LocalState implements memberlist.Delegate.
func (g *gossip) LocalState(bool) []byte {
	g.node.mu.RLock()
	state := message{goodbye: g.node.goodbye, departures: g.node.dir.departures(time.Now())}
	g.node.mu.RUnlock()
	state.clock = &clockReading{g.node.name, g.node.wallClock()}
	return g.node.encodeDecisions(state)
}

// MergeRemoteState implements memberlist.Delegate.
func (g *gossip) MergeRemoteState(state []byte, _ bool) { g.node.receive(state) }

// NotifyMerge implements memberlist.MergeDelegate. peers are the members that another node knows. If they do
// not include this node as alive, it announces itself again.
func (g *gossip) NotifyMerge(peers []*memberlist.Node) error {
	g.node.mu.Lock()
	g.node.noteVisits(peers)
	own := g.node.noteAcceptance(peers, time.Now())
	isOutdated := own != nil && own.seq > g.node.self.seq // there is a copy, or the clock was set back since an earlier run
	g.node.mu.Unlock()
	switch {
	case own == nil:
		g.node.runLater(g.node.gossipAgain)
	case isOutdated && own.verify() == nil:
		g.node.meetCopy(own)
	}
	return nil
}

// NotifyAlive implements memberlist.AliveDelegate. On an error memberlist ignores the announcement.
func (g *gossip) NotifyAlive(peer *memberlist.Node) error {
	if peer.Name == g.node.name {
		// Accept even an old or forged announcement of this node: memberlist then answers with a
		// newer one. Without that, other members would ignore a restarted node.
		return nil
	}
	return g.node.admit(peer)
}

// NotifyJoin implements memberlist.EventDelegate. NotifyAlive has just admitted the peer.
func (g *gossip) NotifyJoin(peer *memberlist.Node) { g.node.join(peer) }

// NotifyUpdate implements memberlist.EventDelegate. NotifyAlive has just admitted the peer.
func (g *gossip) NotifyUpdate(peer *memberlist.Node) { g.node.join(peer) }

// NotifyLeave implements memberlist.EventDelegate, for members that left and for members that
// failed.
func (g *gossip) NotifyLeave(peer *memberlist.Node) {
	state := Failed
	if g.node.states.Load().left(peer.Name) {
		state = Left
	}
	g.node.depart(peer, state)
}

// NotifyConflict implements memberlist.ConflictDelegate. NotifyAlive has just admitted other, which has the name of existing
// at another gossip address. memberlist keeps existing until existing is dead.
func (g *gossip) NotifyConflict(existing, other *memberlist.Node) {
	if existing.Name == g.node.name {
		g.node.meetNamesake(other)
	} else {
		g.node.joinEarly(existing, other)
	}
}

// AckPayload implements memberlist.PingDelegate. It puts the id of the vat into the answer to a probe.
func (g *gossip) AckPayload() []byte { return []byte(g.node.id) }

// NotifyPingComplete implements memberlist.PingDelegate. Answers over TCP have no payload.
func (g *gossip) NotifyPingComplete(peer *memberlist.Node, _ time.Duration, payload []byte) {
	if len(payload) > 0 {
		g.node.recognize(peer, transport.VatID(payload))
	}
}

// decodePeer decodes the announcement of a member. Its error is a *refusalError.
func decodePeer(peer *memberlist.Node) (*announcement, error) {
	a, err := decodeAnnouncement(peer.Name, gossipAddress(peer), peer.Meta)
	if err == nil && a.revision < oldestRevision {
		err = fmt.Errorf("it announces revision %d, and this node needs %d or later: upgrade it", a.revision, oldestRevision)
	}
	if err != nil {
		return nil, &refusalError{Cause: causeMalformed, Name: peer.Name, Detail: err.Error()}
	}
	return a, nil
}

// gossipAddress returns the address of a member, or the zero value if that is malformed.
func gossipAddress(peer *memberlist.Node) netip.AddrPort {
	ip, ok := netip.AddrFromSlice(peer.Addr)
	if !ok {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(ip.Unmap(), peer.Port)
}

// memberlistConfig returns the settings of memberlist for n.
func (n *Node) memberlistConfig() *memberlist.Config {
	c, cfg, g := memberlist.DefaultLANConfig(), n.cfg, &gossip{n}
	c.Name, c.Label = cfg.Name, cfg.label()
	c.Transport, c.Keyring = n.socket, n.keyring
	c.BindAddr, c.BindPort = n.bound.Addr().String(), int(n.bound.Port())
	c.AdvertiseAddr, c.AdvertisePort = n.at.Addr().String(), int(n.at.Port())
	c.ProbeInterval, c.ProbeTimeout = cfg.Timing.ProbeInterval, cfg.Timing.ProbeTimeout
	c.SuspicionMult = cfg.Timing.SuspicionMult
	c.GossipInterval = cfg.Timing.GossipInterval
	c.PushPullInterval = cfg.Timing.PushPullInterval
	c.TCPTimeout = cfg.Timing.StreamTimeout
	c.GossipToTheDeadTime = cfg.Timing.DeadTime
	c.AwarenessMaxMultiplier = cfg.Timing.MaxSlowdown
	c.RetransmitMult = retransmitMult
	// A vat that has crashed may be back on another port at once. The directory decides which vat has the name.
	c.DeadNodeReclaimTime = time.Nanosecond
	c.Delegate, c.Events, c.Alive, c.Conflict, c.Merge, c.Ping = g, g, g, g, g, g
	c.Logger = newLog(cfg.Logger)
	return c
}

// retransmitMult is how often a message is repeated, times log10 of the cluster's size. With memberlist's default
// of 4, one message in three thousand misses a member of a cluster of fifty.
const retransmitMult = 6

// label returns what keeps this gossip apart from that of other clusters, and of other programs that use memberlist.
func (c *Config) label() string {
	if c.Cluster == "" {
		return gossipLabel
	}
	return gossipLabel + "/" + c.Cluster
}

const gossipLabel = "vatwork/1"
