package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/vatwork/vatwork/internal/osutil"
)

// enter joins the cluster by the addresses of Join.
func (n *Node) enter(ctx context.Context) error {
	states := n.cfg.readStates(n.list)
	if states == nil {
		n.logger.Warn("cluster: this build has an unknown version of memberlist, so members that leave are reported as failed: " +
			"build with v0.7.0 to tell them apart")
	}
	n.states.Store(states)
	if err := n.joinSeeds(ctx); err != nil {
		if ctx.Err() != nil || !n.cfg.KeepTrying {
			return err
		}
		level := slog.LevelWarn
		if saysLost(err) { // The others may be starting, too: see warnAlone.
			level = slog.LevelInfo
		}
		n.logger.Log(ctx, level, "cluster: no member answers, trying again", "every", contactEvery(1, n.cfg.Timing.PushPullInterval), "err", err)
	}
	if rival := n.rival(); rival != nil && n.visit(rival) == present {
		return &Refusal{Cause: NameTaken, Name: n.name, ID: n.id, Detail: fmt.Sprintf(
			"vat %s at %s has that name: choose another one, or stop that vat", rival.id.Short(), rival.gossip)}
	}
	n.mu.RLock()
	defer n.mu.RUnlock()
	if d := n.dir.decisions[n.id]; n.dir.expelled(n.id) {
		return &Refusal{Cause: BeenExpelled, Name: n.name, ID: n.id, Detail: fmt.Sprintf("by %s: %s", n.displayName(d.by), d.reason)}
	}
	return nil
}

// joinSeeds contacts all addresses of Config.Join. It fails if none answers, unless there are none.
func (n *Node) joinSeeds(ctx context.Context) error {
	var results []error
	for _, seed := range n.cfg.Join {
		if ctx.Err() != nil {
			return fmt.Errorf("cluster: join: %w", errors.Join(append(results, ctx.Err())...))
		}
		results = append(results, n.joinSeed(ctx, seed))
	}
	if len(results) == 0 || slices.Contains(results, nil) {
		return nil
	}
	return fmt.Errorf("cluster: join: none of %d addresses answered: %w", len(results), errors.Join(append(results, ctx.Err())...))
}

// joinSeed contacts the addresses of seed until one answers. It succeeds if the only address is this node's:
// the first node of a headless service finds only itself.
func (n *Node) joinSeed(ctx context.Context, seed string) error {
	addresses, err := n.resolve(ctx, seed)
	if err != nil {
		return err
	}
	for _, address := range addresses {
		if address == n.at.String() {
			continue
		}
		if err = n.exchange(address); err == nil || ctx.Err() != nil {
			return err
		}
	}
	return explainJoin(err)
}

// resolve looks up the host of seed, and returns its IP addresses with the port. Look-ups are not cached:
// the headless service of a cluster that is starting may have no address yet, and gets others later.
func (n *Node) resolve(ctx context.Context, seed string) ([]string, error) {
	host, port, err := net.SplitHostPort(seed)
	if err != nil {
		return nil, err
	}
	number, err := strconv.ParseUint(port, 10, 16) // Members have no zeros before their ports.
	if err != nil {
		return nil, err
	}
	ips, err := n.cfg.lookupHost(ctx, "ip", host)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", seed, err)
	}
	addresses := make([]string, len(ips))
	for i, ip := range ips {
		addresses[i] = netip.AddrPortFrom(ip.Unmap(), uint16(number)).String()
	}
	return addresses, nil
}

// explainJoin adds advice to an error about encryption, or about a connection that the other side closed.
// It has to read the text, because memberlist's errors have no types.
func explainJoin(err error) error {
	if err == nil {
		return nil
	}
	if one := errors.Unwrap(err); one != nil { // memberlist returns a list, and its text has several lines.
		err = one
	}
	has := func(text string) bool { return strings.Contains(err.Error(), text) }
	switch {
	case has("decrypt"), has("encrypt"):
		return fmt.Errorf("that member has other gossip keys, which is the default for another user or machine: "+
			"give all nodes the same keys: %w", err)
	case has("EOF"), osutil.SaysErrno(err, syscall.ECONNRESET):
		return fmt.Errorf("something listens there, but it is not the gossip of a member of this cluster: give the gossip address of a member, "+
			"not the address of its vat, and all nodes the same name of the cluster: %w", err)
	}
	return err
}

// saysLost reports whether an error of memberlist says that a member cannot be reached, or has closed the connection.
func saysLost(err error) bool {
	for _, part := range []string{"EOF", "i/o timeout", "use of closed network connection", "operation was canceled", "no such host"} {
		if strings.Contains(err.Error(), part) {
			return true
		}
	}
	return slices.ContainsFunc([]syscall.Errno{syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE, syscall.EHOSTUNREACH, syscall.ETIMEDOUT},
		func(errno syscall.Errno) bool { return osutil.SaysErrno(err, errno) })
}

// undoJoin ends a start that was canceled. It leaves the cluster: otherwise the members that this node has reached
// would report it as failed some seconds later, and ignore its next start until then.
func (n *Node) undoJoin() {
	defer n.stop()
	if n.rival() != nil { // The members would think that the other vat is leaving.
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = n.Leave(ctx) // If no member answers, they will notice the failure.
}

// exchange makes a full exchange with the member at a gossip address: each side learns all that the other one knows.
func (n *Node) exchange(address string) error {
	_, err := n.list.Join([]string{address})
	return err
}
