package cluster

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/vatwork/vatwork/internal/base/osutil"
)

// A node with the wrong gossip key or cluster name would start a cluster of its own, perhaps with others of its release. So
// a new node isn't accepted while the seeds that turn it away are at least as many as the members that it knows, including
// itself. Only new nodes check this, because a misconfigured seed turns the established ones away, too.

// spareSeeds is how many seeds are asked beyond those that could outnumber the known members. Some may be down.
const spareSeeds = 16

// checkSeeds keeps Node.turnedAway current until the node is established.
func (n *Node) checkSeeds() {
	seeds := n.cfg.Join
	if len(seeds) == 0 {
		seeds = n.cfg.Contacts
	}
	for wasRefused := false; ; wasRefused = true {
		n.askSeeds(slices.DeleteFunc(n.lost(seeds), n.isOwn))
		n.mu.Lock()
		// If the node is still alone, the seeds that turned it away may only be restarting.
		isEstablished := n.turnedAwayLocked() == nil && (!wasRefused || n.dir.size() > 1)
		if isEstablished {
			n.turnedAway = nil
		}
		n.mu.Unlock()
		if isEstablished || !n.wait(min(minContactPause, n.cfg.Timing.PushPullInterval)) {
			return
		}
	}
}

// askSeeds finds out which of the addresses turn this node away, and forgets all others.
func (n *Node) askSeeds(addresses []string) {
	size := n.size()
	addresses = addresses[:min(len(addresses), size+spareSeeds)]
	n.mu.Lock()
	maps.DeleteFunc(n.turnedAway, func(address string, _ error) bool { return !slices.Contains(addresses, address) })
	n.mu.Unlock()
	if len(addresses) < size {
		return
	}
	var asking sync.WaitGroup
	for _, address := range addresses {
		asking.Go(func() {
			began := time.Now()
			err := n.exchangeWithSeed(address)
			if saysClosed(err) && !n.awaitsInput(address, time.Since(began)) {
				n.noteSeed(address, nil)
			}
		})
	}
	asking.Wait()
}

// exchangeWithSeed is like exchange, and records whether the seed turns this node away.
func (n *Node) exchangeWithSeed(address string) error {
	err := n.exchange(address)
	n.noteSeed(address, err)
	return err
}

func (n *Node) noteSeed(address string, err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.turnedAway, address)
	if n.turnedAway != nil && (saysWrongKey(err) || saysClosed(err)) {
		n.turnedAway[address] = explainJoin(err)
	}
}

// awaitsInput reports whether a connection to an address stays open while nothing is sent. A member of another cluster
// closes it only after it has read the cluster's name, but a proxy without a backend closes it regardless. It may retry
// first, so the wait is longer than closedAfter, the duration of the failed exchange.
func (n *Node) awaitsInput(address string, closedAfter time.Duration) bool {
	timeout := n.cfg.Timing.ProbeTimeout + 2*closedAfter
	conn, err := n.socket.DialAddressTimeout(memberlist.Address{Addr: address}, timeout)
	if err != nil {
		return false
	}
	defer conn.Close()
	_ = conn.SetReadDeadline(time.Now().Add(timeout)) // It fails only if Read does, too.
	_, err = conn.Read(make([]byte, 1))
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// turnedAwayLocked returns an error if too many seeds turn this node away. The caller must hold mu.
func (n *Node) turnedAwayLocked() error {
	if len(n.turnedAway) == 0 || len(n.turnedAway) < n.dir.size() {
		return nil
	}
	first := slices.Min(slices.Collect(maps.Keys(n.turnedAway)))
	return fmt.Errorf("cluster: %s turns this node away: %w", first, n.turnedAway[first])
}

// These read the text of an exchange's error, because memberlist's errors have no types.

func saysWrongKey(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "decrypt") || strings.Contains(err.Error(), "encrypt"))
}

func saysClosed(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "EOF") || osutil.SaysErrno(err, syscall.ECONNRESET) || osutil.SaysErrno(err, syscall.EPIPE))
}
