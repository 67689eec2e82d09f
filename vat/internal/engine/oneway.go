package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A one-way message is an ordinary call whose sender does not wait. It is marked as a streaming call that belongs to no
// stream: so the mailbox admits it, and its failure affects no other call.

type oneWayKey struct{}

type oneWayContext struct{ context.Context }

func (c oneWayContext) Value(key any) any {
	if key == (oneWayKey{}) {
		return true
	}
	return c.Context.Value(key)
}

// OneWay implements vat.OneWay.
func OneWay(ctx context.Context) context.Context {
	if ctx == nil {
		return nil // The call reports that.
	}
	return oneWayContext{ctx}
}

var errOneWayResults = errors.New("the method has results, so it can't be called with a context of vat.OneWay")

var oneWayStream = func() *Stream {
	s := new(Stream)
	s.isKnown.Store(true)
	s.caller.Store(&rpc.CallContext{IsStreaming: true})
	return s
}()

// IsOneWay reports whether the context of c comes from OneWay.
func (c *Call) IsOneWay() bool { return c.isOneWay }

// Post sends c as a one-way message. It waits for room, but not for the method. If it returns nil, a later failure is a
// dead letter.
func (c *Call) Post() error {
	if c.to == nil || c.to.err != nil || c.params.Err != nil || c.ctx.Err() != nil && !IsForgotten(c.ctx) {
		return c.send(posted) // fails
	}
	c.e = c.to.engineFor(c.ctx)
	size := c.local.Content.(*wire.Content).Size()
	release, err := c.takeCredit(size)
	if err != nil {
		go c.local.Content.(*wire.Content).Release()
		return c.explain(err)
	}
	c.ctx = context.WithValue(context.WithoutCancel(c.ctx), oneWayKey{}, nil)
	c.callback = func() {
		release()
		if err := c.failure(); err != nil {
			c.e.deadLetter(c.method, err)
		}
	}
	if err := c.send(posted); err != nil {
		release()
		return err
	}
	return nil
}

func (e *Engine) deadLetter(m *capnp.Method, err error) {
	if e.DeadLetter != nil {
		e.DeadLetter(*m, err)
	} else {
		e.Logger.Warn("one-way message failed", "err", err)
	}
}

// An outbox has the state of a reference's one-way messages.
type outbox struct{ credit credit }

func (o *outbox) seal() {}

// takeCredit waits until c may be sent, and returns a function for its end. A local object has one credit for all its
// senders. Otherwise the reference has one, and so has the peer, whose limits all references share.
func (c *Call) takeCredit(size int) (release func(), err error) {
	limits := c.e.Core.Limits()
	one := amount{1, size}
	if b := c.to.settled(c.e); b != nil {
		mailbox := lazily(&b.credit)
		return func() { mailbox.give(one) }, mailbox.take(c.ctx, one, b.capacity(), b.object)
	}
	own := &lazily(&c.to.outbox).credit
	if err := own.take(c.ctx, one, amount{limits.Calls / windowsOfPeer, limits.CallBytes / windowsOfPeer}, nil); err != nil {
		return nil, err
	}
	host := c.to.host.Load()
	if host == nil {
		return func() { own.give(one) }, nil
	}
	peers := &c.e.peerCredits
	shared := peers.use(host)
	if err := shared.take(c.ctx, one, amount{limits.Calls / 2, limits.CallBytes / 4}, nil); err != nil {
		own.give(one)
		peers.unuse(host)
		return nil, err
	}
	return func() {
		own.give(one)
		shared.give(one)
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
	plainMessages = 1024     // one-way messages of local senders that wait for a plain object; beyond: the sender waits
	plainBytes    = 64 << 20 // bytes of their parameters; beyond: the sender waits

	// Actors that send to each other would otherwise deadlock when their mailboxes are full.
	stallLimit = 10 * time.Second // how long a method waits to send a one-way message while its receiver takes none; beyond: overloaded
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
	for {
		c.mu.Lock()
		if c.used.messages < max(limit.messages, 1) && c.used.bytes < max(limit.bytes, 1) {
			c.used.messages += n.messages
			c.used.bytes += n.bytes
			c.mu.Unlock()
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

func awaitCredit(ctx context.Context, freed <-chan struct{}, to *object) error {
	var stalled <-chan time.Time
	if m := IncomingOf(ctx); m != nil && m.binding != nil && !m.wentOn.Load() {
		if m.at().object == to {
			return &rpc.Exception{Type: rpc.Overloaded, Reason: "the mailbox of " + to.Name() + " is full, and it can't wait for itself"}
		}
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
		return &rpc.Exception{Type: rpc.Overloaded, Reason: fmt.Sprintf("the receiver has taken no one-way message for %v", stallLimit)}
	}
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
