package cluster

import (
	"cmp"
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

	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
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
		return &refusalError{Cause: causeNameTaken, Name: n.name, ID: n.id, Detail: fmt.Sprintf(
			"vat %s at %s has that name: choose another one, or stop that vat", rival.id.Short(), rival.gossip)}
	}
	n.mu.RLock()
	defer n.mu.RUnlock()
	if d := n.dir.decisions[n.id]; n.dir.expelled(n.id) {
		return &refusalError{Cause: causeExpelled, Name: n.name, ID: n.id, Detail: fmt.Sprintf("by %s: %s", n.displayName(d.by), d.reason)}
	}
	return nil
}

// errOwnSeed is the result for a seed whose only address is this node's. That is no failure: the first node of a headless
// service finds only itself. But it is no answer of a member either.
var errOwnSeed = errors.New("the address is this node's")

// joinSeeds contacts all addresses of Config.Join at the same time. It fails if none answers, unless there are none.
//
// The first member to answer may be alone, so the others get as much time as for a probe. It must not be longer: members
// now know this node, and wait for it. Exchanges that take longer go on in the background.
func (n *Node) joinSeeds(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan error, len(n.cfg.Join))
	for _, seed := range n.cfg.Join {
		n.spawnFor(results, func() error { return n.joinSeed(ctx, seed) })
	}
	contacted := make(chan struct{}) // closed when one of Config.Contacts has answered in place of silent seeds
	n.spawn(func() {
		if clock.Sleep(ctx, n.cfg.Timing.ProbeTimeout) && len(n.others()) == 0 && n.joinAny(ctx, slices.Clone(n.cfg.Contacts)) == nil {
			close(contacted)
		}
	})
	var failures []error
	var late <-chan time.Time // nil until a member has answered
	for range n.cfg.Join {
		select {
		case err := <-results:
			if err == nil && late == nil {
				late = time.After(n.cfg.Timing.ProbeTimeout)
			} else if err != nil && err != errOwnSeed {
				failures = append(failures, err)
			}
		case <-late:
			return nil
		case <-contacted:
			return nil
		}
	}
	if len(failures) == 0 || len(failures) < len(n.cfg.Join) {
		return nil
	}
	return fmt.Errorf("cluster: join: none of %d addresses answered: %w", len(failures), errors.Join(append(failures, ctx.Err())...))
}

// joinSeed contacts the addresses of seed until one answers.
func (n *Node) joinSeed(ctx context.Context, seed string) error {
	addresses, err := n.resolve(ctx, seed)
	if err != nil {
		return err
	}
	return n.joinAny(ctx, addresses)
}

// joinAny contacts addresses until one answers. It tries the next one as soon as the last one has failed, or has been
// silent for half the time of a probe. It modifies the slice.
func (n *Node) joinAny(ctx context.Context, addresses []string) (err error) {
	if addresses = slices.DeleteFunc(addresses, n.isOwn); len(addresses) == 0 {
		return errOwnSeed
	}
	results := make(chan error, len(addresses))
	for pending := 0; pending > 0 || len(addresses) > 0 && ctx.Err() == nil; {
		var next <-chan time.Time
		if len(addresses) > 0 && ctx.Err() == nil {
			address := addresses[0]
			addresses, pending, next = addresses[1:], pending+1, time.After(n.cfg.Timing.ProbeTimeout/2)
			n.spawnFor(results, func() error { return n.exchangeWithSeed(address) })
		}
		select {
		case err = <-results:
			if pending--; err == nil {
				return nil
			}
		case <-next:
		}
	}
	return cmp.Or(explainJoin(err), ctx.Err())
}

// spawnFor runs a task on another goroutine, and sends its result to a channel that has room for it.
func (n *Node) spawnFor(results chan<- error, task func() error) {
	if !n.spawn(func() { results <- task() }) {
		results <- ErrClosed
	}
}

// isOwn reports whether a gossip address leads to this node, through a NAT or directly.
func (n *Node) isOwn(address string) bool {
	at, _ := netip.ParseAddrPort(address)
	return at == n.at || at == n.bound || n.bound.Addr().IsUnspecified() && at.Port() == n.bound.Port() && hasAddress(at.Addr())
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
func explainJoin(err error) error {
	if err == nil {
		return nil
	}
	if one := errors.Unwrap(err); one != nil { // memberlist returns a list, and its text has several lines.
		err = one
	}
	switch {
	case saysWrongKey(err):
		return fmt.Errorf("that member has other gossip keys, which is the default for another user or machine: "+
			"give all nodes the same keys: %w", err)
	case saysClosed(err):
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
	n.awaitMember(n.cfg.Timing.ProbeTimeout) // A member learns of this node before its answer arrives.
	if n.rival() != nil {                    // The members would think that the other vat is leaving.
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = n.Leave(ctx) // If no member answers, they will notice the failure.
}

// awaitMember waits for a limited time until this node knows another member.
func (n *Node) awaitMember(limit time.Duration) {
	for late := time.After(limit); ; {
		n.mu.RLock()
		changed := n.changed
		n.mu.RUnlock()
		if len(n.others()) > 0 {
			return
		}
		select {
		case <-changed:
		case <-late:
			return
		}
	}
}

// exchange makes a full exchange with the member at a gossip address: each side learns all that the other one knows.
func (n *Node) exchange(address string) error {
	_, err := n.list.Join([]string{address})
	return err
}
