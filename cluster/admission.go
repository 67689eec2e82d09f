package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/base/clientmark"
	"github.com/vatwork/vatwork/transport"
)

// admissionPatience is how long Admit waits for an unknown vat by default. A new member may connect before this node
// learns of it. Meanwhile, the node queries other members.
const admissionPatience = 5 * time.Second

// ErrNotAdmitted is returned by Admit for a vat that is neither a member nor on the allowlist.
var ErrNotAdmitted = errors.New("cluster: neither a member of this vat's cluster nor on its list of allowed keys: " +
	"join the cluster, by its gossip key and the address of a member, or have the key allowed")

// ErrExpelled is returned by Admit for an expelled vat: see [Node.Expel].
var ErrExpelled = errors.New("cluster: the vat was expelled from this cluster")

// Admission restricts this vat's sessions to cluster members and vats on an allowlist.
//
// Set transport.Config.Admit to its Admit method, and cluster.Config.Admission to the Admission. Until Start is called,
// only the allowlist applies.
//
// A member is admitted until it closes, so that it can finish its calls after it has left. It remains admitted
// for [NameHold], so that it can refute a false report of its failure. All methods are safe for concurrent use.
type Admission struct {
	// Patience is how long Admit waits for an unknown vat; 0 means five seconds. Set it before the first connection.
	Patience time.Duration

	refused atomic.Uint64

	mu      sync.Mutex // guards what follows
	allowed map[transport.VatID]bool
	node    *Node
	changed chan struct{} // closed and replaced whenever allowed or node changes

	addresses   map[netip.Addr]bool // a cache for KnowsAddress
	addressesAt chan struct{}       // Node.changed when addresses was made
}

// NewAdmission returns an Admission with the given allowlist.
func NewAdmission(allow ...transport.VatID) *Admission {
	a := &Admission{changed: make(chan struct{})}
	a.Allow(allow...)
	return a
}

// Allow replaces the allowlist. Removed vats keep their sessions.
func (a *Admission) Allow(ids ...transport.VatID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.allowed = make(map[transport.VatID]bool, len(ids))
	for _, id := range ids {
		a.allowed[id] = true
	}
	a.notifyLocked()
}

// follow makes a admit the members of n.
func (a *Admission) follow(n *Node) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.node = n
	a.notifyLocked()
}

// IsAllowed reports whether a vat is on the allowlist.
func (a *Admission) IsAllowed(id transport.VatID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.allowed[id]
}

func (a *Admission) notifyLocked() {
	close(a.changed)
	a.changed = make(chan struct{})
}

// Admit returns nil as soon as peer is a known member or on the allowlist. It returns an error wrapping ErrNotAdmitted
// if peer is still unknown after Patience or when ctx is done. It doesn't wait for a peer with no listen
// address, because members listen.
//
// An expelled vat is refused immediately, even if it is on the allowlist.
func (a *Admission) Admit(ctx context.Context, peer transport.VatID) (err error) {
	defer func() {
		if err != nil {
			a.refused.Add(1)
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(a.Patience, admissionPatience))
	defer cancel()
	again := time.NewTicker(askEvery)
	for {
		admitted, changed, gossip, err := a.look(peer)
		switch {
		case admitted || err != nil:
			return err
		case clientmark.DialsOnly(ctx):
			return ErrNotAdmitted
		}
		select {
		case <-changed:
		case <-gossip:
		case <-again.C:
		case <-ctx.Done():
			return fmt.Errorf("%w (waited for the gossip: %w)", ErrNotAdmitted, ctx.Err())
		}
	}
}

// look reports whether to admit peer. If not, it returns channels that say when to look again, or an error
// if there is no point in that.
func (a *Admission) look(peer transport.VatID) (admitted bool, changed, gossip <-chan struct{}, err error) {
	a.mu.Lock()
	admitted, changed = a.allowed[peer], a.changed
	n := a.node
	a.mu.Unlock()
	if n == nil {
		return admitted, changed, nil, nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.dir.expelled(peer) {
		d := n.dir.decisions[peer]
		return false, nil, nil, fmt.Errorf("%w by %s: %s", ErrExpelled, n.displayName(d.by), d.reason)
	}
	now := time.Now()
	if admitted || n.dir.admissible(peer, now) {
		return true, changed, nil, nil
	}
	n.askMember(now)
	return false, changed, n.changed, nil
}

// Refused returns the number of refusals.
func (a *Admission) Refused() uint64 { return a.refused.Load() }

// KnowsAddress reports whether a live member gossips from this address. Use it as transport.Config.KnownAddress to give
// members priority during a connection flood.
func (a *Admission) KnowsAddress(address netip.Addr) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.node == nil {
		return false
	}
	a.node.mu.RLock()
	defer a.node.mu.RUnlock()
	if a.node.changed != a.addressesAt {
		a.addresses, a.addressesAt = map[netip.Addr]bool{}, a.node.changed
		for _, e := range a.node.dir.names {
			a.addresses[e.gossip.Addr()] = a.addresses[e.gossip.Addr()] || e.state == Alive
		}
	}
	return a.addresses[address]
}
