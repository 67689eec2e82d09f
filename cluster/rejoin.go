package cluster

import (
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/vatwork/vatwork/internal/osutil"
	"github.com/vatwork/vatwork/internal/osutil/clock"
)

// askEvery is the shortest time between two exchanges that Admission asks for.
const askEvery = time.Second

// firstRetry is how soon a node that is alone looks for the cluster again. The pause doubles each time:
// nodes that start together find each other at once.
const firstRetry = 100 * time.Millisecond

// aloneAfter is how long a node may be alone after its start without a warning: the others may still be starting.
const aloneAfter = time.Minute

// See contactEvery.
const (
	contactPause    = 500 * time.Millisecond // between two attempts of the whole cluster
	minContactPause = 2 * time.Second        // between two attempts of a node
)

// contactEvery returns the pause between two attempts of a node to contact a lost member. It grows with
// the cluster: all nodes try, and it is enough if one succeeds.
func contactEvery(live int, atMost time.Duration) time.Duration {
	return min(max(time.Duration(live)*contactPause, minContactPause), atMost)
}

// rejoin contacts lost members, one after the other, until the node leaves or closes. memberlist
// sends gossip to dead members only for a while, so two halves of a network that was split for longer
// would never meet again.
func (n *Node) rejoin() {
	interval := n.cfg.Timing.PushPullInterval
	longest := min(minContactPause, interval)
	attempt, contacted := 0, time.Now()
	pauses := clock.Backoff{First: firstRetry, Max: longest}
	for n.wait(pauses.Next()) {
		isAlone := len(n.others()) == 0
		if isAlone || time.Since(contacted) >= contactEvery(n.size(), interval) {
			var seeds []string // none while there are others: their names would be resolved each time
			if isAlone {
				seeds = slices.Concat(n.cfg.Join, n.cfg.Contacts)
			}
			n.contactLost(seeds, attempt)
			attempt, contacted = attempt+1, time.Now()
		}
		if isInDoubt := n.checkAcceptance(); !isInDoubt && !isAlone {
			pauses.Idle()
		}
	}
}

// maintain does what is due once each PushPullInterval, until the node leaves or closes.
func (n *Node) maintain() {
	var saved []string
	for round := 0; n.wait(n.cfg.Timing.PushPullInterval); round++ {
		n.warnings.sweep(time.Now())
		n.runLater(n.checkCopy)
		n.contactLost(n.cfg.Join, round)
		saved = n.updateContacts(saved)
		n.checkAddress()
	}
}

// contactLost contacts one lost member in the background, because a dead one can take the StreamTimeout.
func (n *Node) contactLost(seeds []string, attempt int) {
	n.runLater(func() { n.contactOne(n.lost(seeds), attempt) })
}

// askMember asks a live member for all others, because Admission has met an unknown vat. Gossip can miss a member, and the
// next full exchange may be a minute away. Nobody gossips to a node that has left. The caller must hold mu.
func (n *Node) askMember(now time.Time) {
	if now.Sub(n.asked) >= askEvery {
		n.asked = now
		ask := func() { n.contactOne(n.others(), 0) }
		if !n.HasLeft() {
			n.runLater(ask)
		} else {
			n.spawn(ask)
		}
	}
}

// maxContacts is how many addresses SaveContacts gets at most.
const maxContacts = 8

// updateContacts saves the addresses of some members if they differ from saved, and returns the addresses
// that are saved now. A node that is alone keeps the addresses that it had.
func (n *Node) updateContacts(saved []string) []string {
	now := n.others()
	slices.Sort(now)
	now = now[:min(len(now), maxContacts)]
	if n.cfg.SaveContacts == nil || len(now) == 0 || slices.Equal(now, saved) {
		return saved
	}
	n.cfg.SaveContacts(now) // not by runLater, which may drop it
	return now
}

func (n *Node) checkAddress() {
	if n.cfg.simulated == nil && !hasAddress(n.bound.Addr()) {
		n.logger.Error("cluster: this machine no longer has the address at which members reach this node: "+
			"assign it again, or restart the node with another one", "address", n.bound.Addr())
	}
}

// checkAdvertised warns if the advertised address leads elsewhere, as after copying another member's settings. A failed
// connection proves nothing, because many NATs don't forward those that come from inside.
func (n *Node) checkAdvertised() {
	timeout := n.cfg.Timing.StreamTimeout
	if n.socket.connects(n.at.String(), n.cfg.label(), timeout) && n.wait(timeout) && !n.socket.inbound.isUsed.Load() {
		n.logger.Warn("cluster: the advertised gossip address leads to another process: give each node its own", "address", n.at)
	}
}

// hasAddress reports whether this machine has an IP address. It returns true if it cannot tell.
func hasAddress(ip netip.Addr) bool {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err == nil {
		conn.Close()
	}
	return !osutil.IsErrno(err, syscall.EADDRNOTAVAIL)
}

// contactOne makes a full exchange with the member at one of the addresses, a different one for each attempt.
func (n *Node) contactOne(addresses []string, attempt int) {
	if len(addresses) == 0 {
		return
	}
	if err := n.exchange(addresses[attempt%len(addresses)]); err != nil {
		n.logger.Debug("cluster: no answer from a member", "err", err)
	}
}

// others returns the gossip addresses of all other live members, in any order.
func (n *Node) others() []string {
	n.mu.RLock()
	defer n.mu.RUnlock()
	var addresses []string
	for _, e := range n.dir.names {
		if e.id != n.id && n.dir.live(e.id) != nil {
			addresses = append(addresses, e.gossip.String())
		}
	}
	return addresses
}

// size returns the number of live members.
func (n *Node) size() int {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.dir.size()
}

// lost returns the last gossip addresses of failed members, and the addresses of seeds without a live member.
// They are sorted, so that contactOne reaches each of them.
func (n *Node) lost(seeds []string) []string {
	var candidates []string
	for _, seed := range seeds {
		addresses, err := n.resolve(n.closing, seed)
		if err != nil {
			n.logger.Debug("cluster: cannot resolve an address to join", "err", err)
		}
		candidates = append(candidates, addresses...)
	}
	n.mu.RLock()
	defer n.mu.RUnlock()
	live := make(map[string]bool)
	for _, e := range n.dir.names {
		if e.state == Alive {
			live[e.gossip.String()] = true
		} else if e.state == Failed && !n.dir.expelled(e.id) {
			candidates = append(candidates, e.gossip.String())
		}
	}
	lost := slices.DeleteFunc(candidates, func(address string) bool { return live[address] })
	slices.Sort(lost)
	return slices.Compact(lost)
}

// warnAlone warns if the node has seeds and is still alone.
func (n *Node) warnAlone() {
	if len(n.others()) > 0 {
		return
	}
	if err := n.joinSeeds(n.closing); err != nil && n.closing.Err() == nil {
		n.logger.Warn("cluster: still alone, because no member answers", "waited", aloneAfter, "err", err)
	}
}
