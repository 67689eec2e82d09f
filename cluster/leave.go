package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vatwork/vatwork/transport"
)

const (
	// leaveTimeout bounds how long Leave waits for members that do not answer.
	leaveTimeout = 5 * time.Second

	// leaveContacts is how many members Leave contacts. They tell the rest.
	leaveContacts = 3

	// leaveStragglers is how long Leave waits for the other contacts once one has answered.
	leaveStragglers = 200 * time.Millisecond
)

// Leave removes the node from the cluster: other members stop returning this vat's addresses, and don't report it as
// failed. Leave returns once another member knows, or none is left. It waits up to five seconds, or until ctx is done.
// A node can't rejoin: start a new one.
func (n *Node) Leave(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("cluster: leave: %w", err)
	}
	n.beginLeave()
	done := make(chan struct{})
	// On another goroutine, because memberlist takes no context. Close waits for it.
	if !n.spawn(func() { n.sayGoodbye(); close(done) }) {
		return ErrClosed
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("cluster: leave: the other members do not answer: %w", ctx.Err())
	}
}

// sayGoodbye returns when a member knows that this node has left, or when none answers.
func (n *Node) sayGoodbye() {
	if n.hasLostName() {
		return // The members would think that the vat they know by this name is leaving.
	}
	n.signGoodbye()
	// memberlist's Leave waits until its message was sent to enough live members, which is in vain if
	// these leave, too. Without time to wait it still queues the message.
	_ = n.list.Leave(time.Nanosecond)
	for contacts := range slices.Chunk(n.others(), leaveContacts) {
		if n.notify(contacts) {
			return
		}
	}
}

// notify tells the members at these addresses the state of this node. It reports whether one has answered.
func (n *Node) notify(addresses []string) (notified bool) {
	answers := make(chan error, len(addresses))
	for _, address := range addresses {
		n.tasks.Go(func() { answers <- n.exchange(address) })
	}
	var enough <-chan time.Time
	for range addresses {
		select {
		case err := <-answers:
			if err == nil && !notified {
				notified, enough = true, time.After(leaveStragglers)
			}
		case <-enough:
			return true
		}
	}
	return notified
}

// goodbye is the signed statement of a vat that it leaves the cluster. It never changes.
type goodbye struct {
	vat       transport.VatID
	seq       uint64 // the seq of the vat's latest announcement
	signature []byte
}

func (g *goodbye) statement() statement {
	var s statement
	s.text("vatwork/goodbye/1", string(g.vat))
	s.number(g.seq)
	return s
}

// signGoodbye signs the goodbye of this node, for gossip and for all further exchanges. Plain vats need none,
// because they hold no names.
func (n *Node) signGoodbye() {
	if n.id.IsPlain() {
		return
	}
	n.mu.Lock()
	g := &goodbye{vat: n.id, seq: n.self.seq}
	g.signature = n.cfg.sign(g.statement())
	n.goodbye = g
	n.mu.Unlock()
	n.gossipGoodbye(g)
}

// receiveGoodbye frees the name of a vat that has left, and gossips the goodbye on.
func (n *Node) receiveGoodbye(g *goodbye) {
	if g.vat == n.id || g.vat.IsPlain() {
		return // An earlier run or a copy has sent it, or nobody has signed it.
	}
	var left *entry
	n.update(func(now time.Time) []event {
		e := n.dir.leaver(g)
		if e == nil || g.statement().verify(g.vat, g.signature) != nil {
			return nil
		}
		left = e
		e.sayGoodbye()
		return n.departLocked(e, Left, now)
	})
	if left == nil {
		return
	}
	n.gossipGoodbye(g)
	if n.rivalOf(left) != nil {
		n.runLater(func() { n.conclude(left, leaving) })
	}
}

// gossipGoodbye queues a goodbye for the other members.
func (n *Node) gossipGoodbye(g *goodbye) { n.broadcast("goodbye "+string(g.vat), message{goodbye: g}) }
