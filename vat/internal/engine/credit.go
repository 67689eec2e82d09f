package engine

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// This file has the backpressure of one-way messages.

// takeCredit waits until there is room for n, and returns a function that frees it. A local object has one credit for all its
// senders. Otherwise the reference has one, and so has the peer, whose limits all references share.
func (c *Call) takeCredit(n amount) (release func(), err error) {
	limits := c.e.Core.Limits()
	if b := c.to.settled(c.e); b != nil {
		mailbox := lazily(&b.credit)
		return func() { mailbox.give(n) }, mailbox.take(c.ctx, n, b.capacity(), b.object)
	}
	o := c.to.needOutbox(c.e)
	own := &o.credit
	if err := own.take(c.ctx, n, amount{limits.Calls / windowsOfPeer, limits.CallBytes / windowsOfPeer}, nil); err != nil {
		return nil, err
	}
	host := o.peer.Load()
	if host == nil {
		return func() { own.give(n) }, nil
	}
	peers := &c.e.peerCredits
	shared := peers.use(host)
	if err := shared.take(c.ctx, n, amount{limits.Calls / 2, limits.CallBytes / 4}, nil); err != nil {
		own.give(n)
		peers.unuse(host)
		return nil, err
	}
	return func() {
		own.give(n)
		shared.give(n)
		peers.unuse(host)
	}, nil
}

// capacity returns how many one-way messages of local senders the object's mailbox holds.
func (b *binding) capacity() amount {
	if a, isActor := b.runner.(hosted); isActor {
		limit := a.host().Admission()
		return amount{limit.Calls, int(min(limit.Bytes, 1<<31-1))}
	}
	return amount{plainMessages, plainBytes}
}

const (
	plainMessages = 1024     // local one-way messages queued for a plain object; beyond: the sender waits
	plainBytes    = 64 << 20 // bytes of their parameters; beyond: the sender waits

	// Actors that send to each other would otherwise deadlock when their mailboxes are full.
	stallLimit = 10 * time.Second // how long a method blocks on a one-way message while the receiver makes no progress; beyond: overloaded
)

// An amount is a number of messages, and the bytes of their parameters.
type amount struct{ messages, bytes int }

// A credit counts one-way messages in flight, and makes their senders wait at a limit.
type credit struct {
	mu    sync.Mutex
	used  amount
	freed chan struct{} // closed when a message has ended; nil unless a sender waits
}

// take waits until less than limit is in use, and adds n. to is the receiver if that is a local object.
func (c *credit) take(ctx context.Context, n, limit amount, to *object) error {
	err := c.takeAndLock(ctx, n, limit, to)
	if err == nil {
		c.mu.Unlock()
	}
	return err
}

// takeAndLock is like take, but holds c.mu when it returns nil. That saves a batched message a second lock.
func (c *credit) takeAndLock(ctx context.Context, n, limit amount, to *object) error {
	for {
		c.mu.Lock()
		if c.used.messages < max(limit.messages, 1) && c.used.bytes < max(limit.bytes, 1) {
			c.used.messages += n.messages
			c.used.bytes += n.bytes
			return nil
		}
		if c.freed == nil {
			c.freed = make(chan struct{})
		}
		freed := c.freed
		c.mu.Unlock()
		if err := awaitCredit(ctx, freed, to); err != nil {
			return err
		}
	}
}

// begun returns how many methods of o have begun. o may be nil.
func (o *object) begun() uint32 {
	if o == nil {
		return 0
	}
	return o.queue.begun.Load()
}

func awaitCredit(ctx context.Context, freed <-chan struct{}, to *object) error {
	var stalled <-chan time.Time
	begun := to.begun()
	m := IncomingOf(ctx)
	hasTurn := m != nil && m.binding != nil && !m.wentOn.Load()
	if hasTurn && to != nil && to.queue.reclaim() { // The receiver's batch may be waiting for this very method.
		return nil
	}
	if hasTurn && m.at().object == to {
		return &rpc.Exception{Type: rpc.Overloaded, Reason: "the mailbox of " + to.Name() + " is full, and it can't wait for itself"}
	}
	if hasTurn || actors.ConstructionOf(ctx) != nil {
		timer := time.NewTimer(stallLimit)
		defer timer.Stop()
		stalled = timer.C
	}
	select {
	case <-freed:
		return nil
	case <-ctx.Done():
		return CallerError(ctx)
	case <-stalled:
		if to.begun() != begun { // Credit returns in batches.
			return nil
		}
		return &rpc.Exception{Type: rpc.Overloaded, Reason: fmt.Sprintf("the receiver has taken no one-way message for %v", stallLimit)}
	}
}

func (c *credit) inFlight() (messages int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.used.messages
}

func (c *credit) give(n amount) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.used.messages -= n.messages
	c.used.bytes -= n.bytes
	if c.freed != nil {
		close(c.freed)
		c.freed = nil
	}
}

// peerCredits has a credit for each peer while one-way messages to it are in flight or wait.
type peerCredits struct {
	mu  sync.Mutex
	all map[*session.Session]*peerCredit
}

type peerCredit struct {
	credit
	users int
}

func (p *peerCredits) use(s *session.Session) *credit {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.all[s]
	if c == nil {
		if c = new(peerCredit); p.all == nil {
			p.all = map[*session.Session]*peerCredit{}
		}
		p.all[s] = c
	}
	c.users++
	return &c.credit
}

func (p *peerCredits) unuse(s *session.Session) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.all[s].users--; p.all[s].users == 0 {
		delete(p.all, s)
	}
}

// lazily returns the value at p, which it allocates on first use.
func lazily[T any](p *atomic.Pointer[T]) *T {
	if p.Load() == nil {
		p.CompareAndSwap(nil, new(T))
	}
	return p.Load()
}
