package keyed

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/internal/osutil/clock"
	"github.com/vatwork/vatwork/saved/internal/route"
	"github.com/vatwork/vatwork/vat"
)

// Like reminders, deliveries start a few at a time, and one that takes longer than slowAfter gives up its place.
const (
	maxDelivering      = 256  // deliveries of messages that a node starts together; beyond: the next ones wait up to 250 ms
	maxDeliveringToOne = 128  // senders whose messages a node delivers to one object at a time; beyond: the others wait
	maxSlowDelivering  = 4096 // deliveries per node that have taken over 250 ms; beyond: further slow ones delay the others
)

var (
	failurePauses = clock.Backoff{First: time.Second, Max: maxPause}
	refusalPauses = clock.Backoff{First: 20 * time.Millisecond, Max: 5 * time.Second}
)

// A stopping node doesn't wait for its deliveries, because the next owner of the outbox repeats them.
func init() { stop.Declare(stop.Background, storeapi.HostMethods(nil, nil), "deliver") }

// A courier delivers the messages of a node's outboxes.
//
// Each pair has at most one attempt in flight. Due pairs queue at their receiver, and receivers take turns, so a backlog for
// one object doesn't delay the others. While a shard is unreachable, its receivers are parked, and one goroutine probes it.
// An idle courier has no goroutine. Correctness doesn't depend on any of this: the inbox rejects duplicates and keeps the
// order, also when a former owner of the outbox is still delivering.
type courier struct {
	service *Service
	hosts   route.Hosts
	ctx     context.Context
	cancel  context.CancelFunc
	tasks   sync.WaitGroup // Add only with mu held, and before isStopped.

	mu        sync.Mutex // guards the fields below, and all backlogs; never held during I/O
	isStopped bool
	unloaded  []*outbox // The first one is being loaded.
	backlogs  map[*backlog]bool
	cached    int // bytes of message bodies
	receivers map[route.Address]*receiver
	ready     []*receiver
	outages   map[shard]*outage

	running, slow int       // attempts; each counts as one or the other
	hasDelivered  bool      // since the last call of nextDue
	warnedAt      time.Time // about an outage
}

// A receiver is an object with due pairs or running attempts.
type receiver struct {
	address  route.Address
	shard    shard
	due      []*pair
	running  int
	isQueued bool // in courier.ready, or parked in an outage
}

// An outage lasts while a shard can't take messages.
type outage struct {
	err    error
	parked []*receiver
}

func newCourier(s *Service) *courier {
	c := &courier{service: s, backlogs: map[*backlog]bool{}, receivers: map[route.Address]*receiver{}, outages: map[shard]*outage{}}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// stop keeps further attempts from starting. The next owners of the outboxes deliver the rest.
func (c *courier) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isStopped = true
}

// close cancels the running attempts, and waits for them.
func (c *courier) close() {
	c.stop()
	c.cancel()
	c.tasks.Wait()
	c.hosts.Release()
}

// loadSoon has an outbox loaded, so that its messages are delivered even if nobody calls their senders.
func (c *courier) loadSoon(o *outbox) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unloaded = append(c.unloaded, o)
	if len(c.unloaded) == 1 && !c.isStopped {
		c.tasks.Go(func() { c.loadAll(o) })
	}
}

// loadAll loads one outbox after the other, beginning with o.
func (c *courier) loadAll(o *outbox) {
	for pauses := refusalPauses; o != nil && c.ctx.Err() == nil; {
		if o.slot.Lost.Err() == nil {
			if _, err := o.load(c.ctx); err == nil {
				pauses.Reset()
			} else if o.slot.Lost.Err() == nil {
				c.loadSoon(o)
				pauses.Sleep(c.ctx)
			}
		}
		c.mu.Lock()
		pop(&c.unloaded)
		o = nil
		if len(c.unloaded) > 0 {
			o = c.unloaded[0]
		}
		c.mu.Unlock()
	}
}

// pop removes the first element of a queue.
func pop[T any](queue *[]*T) *T {
	first := (*queue)[0]
	(*queue)[0], *queue = nil, (*queue)[1:]
	return first
}

// scheduleLocked makes an idle pair due if it has a message on disk.
func (c *courier) scheduleLocked(p *pair) {
	if p.state != pairIdle || len(p.upTo(p.backlog.committed)) == 0 {
		return
	}
	r := c.receivers[p.to]
	if r == nil {
		r = &receiver{address: p.to, shard: p.channel.to}
		c.receivers[p.to] = r
	}
	p.state, r.due = pairDue, append(r.due, p)
	c.requeueLocked(r)
	c.dispatchLocked()
}

// requeueLocked queues a receiver that can take another attempt, and forgets one without work.
func (c *courier) requeueLocked(r *receiver) {
	switch {
	case r.isQueued:
	case len(r.due) > 0 && r.running < maxDeliveringToOne:
		r.isQueued, c.ready = true, append(c.ready, r)
	case r.running == 0:
		delete(c.receivers, r.address)
	}
}

// pruneLocked removes the pairs that have become empty from a receiver's queue.
func (c *courier) pruneLocked(to route.Address) {
	if r := c.receivers[to]; r != nil {
		r.due = slices.DeleteFunc(r.due, func(p *pair) bool { return len(p.messages) == 0 })
	}
}

// dispatchLocked starts as many attempts as the limits allow.
func (c *courier) dispatchLocked() {
	for len(c.ready) > 0 && c.running < maxDelivering && !c.isStopped {
		r := pop(&c.ready)
		if down := c.outages[r.shard]; down != nil {
			down.parked = append(down.parked, r)
			continue
		}
		if len(r.due) > 0 {
			c.startLocked(r, pop(&r.due))
		}
		r.isQueued = false
		c.requeueLocked(r)
	}
}

// startLocked starts an attempt for a due pair.
func (c *courier) startLocked(r *receiver, p *pair) {
	batch := p.batchLocked()
	if len(batch) == 0 { // An operator has dropped its messages.
		p.state = pairIdle
		return
	}
	ctx, cancel := context.WithCancel(p.backlog.ctx)
	p.state, p.cancel = pairRunning, cancel
	r.running++
	c.running++
	counter := &c.running // nil once the attempt has ended
	late := time.AfterFunc(slowAfter, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if counter != nil && c.slow < maxSlowDelivering {
			c.running, c.slow, counter = c.running-1, c.slow+1, &c.slow
			c.dispatchLocked()
		}
	})
	c.tasks.Go(func() {
		result := c.attempt(ctx, p, batch)
		cancel()
		late.Stop()
		c.mu.Lock()
		*counter--
		counter = nil
		r.running--
		c.requeueLocked(r)
		delivered, pause := c.concludeLocked(p, batch, result)
		c.dispatchLocked()
		c.mu.Unlock()
		if pause > 0 && !result.IsRefused {
			c.service.failedMessages.Add(1)
			c.service.Log.Error("a message has failed, and is tried again", "from", p.from.String(), "to", p.to.String(), "err", result.Failure, "pause", pause)
		}
		if p.backlog.outbox.remove(p.from.Kind, delivered) != nil {
			p.backlog.reload()
		}
	})
}

// attempt sends a batch to the pair's receiver.
func (c *courier) attempt(ctx context.Context, p *pair, batch []storeapi.Envelope) storeapi.Delivered {
	o := p.backlog.outbox
	for i := range batch {
		var err error
		if batch[i].Message == nil {
			batch[i].Message, err = o.read(ctx, p.from.Kind, batch[i].Number)
		}
		if err == errMessageGone { // The backlog was loaded just before the deletion.
			p.backlog.reload()
		}
		if err != nil {
			return undelivered(0, err, isRefusal(err))
		}
	}
	if err := o.slot.Confirm(ctx); err != nil {
		return undelivered(0, err, true)
	}
	result, err := c.send(ctx, p.to, shard{p.from.Kind, o.slot.number}, batch)
	if err == nil {
		return result
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.outages[p.channel.to] == nil && ctx.Err() == nil && !c.isStopped {
		down := &outage{err: err}
		c.outages[p.channel.to] = down
		c.tasks.Go(func() { c.probe(p.to, down) })
	}
	return undelivered(0, err, true)
}

// send calls Deliver at the node that owns the receiver. An error means that the receiver's shard is unreachable.
func (c *courier) send(ctx context.Context, to route.Address, from shard, batch []storeapi.Envelope) (result storeapi.Delivered, err error) {
	s, number := c.service, shardOf(to).slot
	if x, isHere := s.slots.At(number); isHere && s.Kinds[to.Kind] != nil {
		return x.deliver(ctx, s.Kinds[to.Kind], to.Key, from, batch)
	}
	err = c.hosts.Call(ctx, s.Route(to.Kind), number, func(host storeapi.Host) (err error) {
		result, err = host.Deliver(ctx, to.Kind, to.Key, from.kind, uint16(from.slot), batch)
		return err
	})
	switch {
	case errors.Is(err, vat.NoSuchName):
		err = fmt.Errorf("no node serves the receiver: %w", err)
	case exc.IsType(err, exc.Unimplemented):
		err = errors.New("the receiver is at a node of an earlier release, which can't take messages: update that node")
	}
	return result, err
}

// concludeLocked applies the result of an attempt. It returns the messages to delete, and the pause before a retry, if any.
func (c *courier) concludeLocked(p *pair, batch []storeapi.Envelope, result storeapi.Delivered) (delivered []*message, pause time.Duration) {
	n := min(int(result.Count), len(batch))
	if n > 0 {
		delivered, c.hasDelivered = p.removeLocked(batch[n-1].Number), true
	}
	p.state = pairIdle
	if n == len(batch) || len(p.upTo(batch[n].Number)) == 0 { // The message that has failed may have been dropped.
		c.scheduleLocked(p)
		return delivered, 0
	}
	if result.IsRefused {
		pause = refusalPauses.At(p.refusals)
		p.refusals++
	} else {
		pause = failurePauses.At(p.failures)
		p.failures, p.refusals = p.failures+1, 0
	}
	p.state, p.lastError, p.retryAt = pairPaused, result.Failure, c.service.clock.Now().Add(pause)
	p.retry = time.AfterFunc(pause, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.resumeLocked(p)
	})
	return delivered, pause
}

// resumeLocked ends the pause of a pair, if it has one.
func (c *courier) resumeLocked(p *pair) {
	if p.state == pairPaused {
		p.retry.Stop()
		p.state = pairIdle
		c.scheduleLocked(p)
	}
}

// outageWarning is how long an outage lasts before the log reports it, and how long the log is quiet after that.
const outageWarning = time.Minute

// probe sends empty batches to an object, until its shard answers or no messages wait for it. Then it ends the outage.
func (c *courier) probe(to route.Address, down *outage) {
	began := time.Now()
	for pauses := refusalPauses; pauses.Sleep(c.ctx); {
		_, err := c.send(c.ctx, to, shard{}, nil)
		c.mu.Lock()
		down.err = err
		isOver := err == nil || c.isStopped || !slices.ContainsFunc(down.parked, func(r *receiver) bool { return len(r.due) > 0 })
		warns := !isOver && min(time.Since(began), time.Since(c.warnedAt)) > outageWarning
		if warns {
			c.warnedAt = time.Now()
		}
		if isOver {
			delete(c.outages, shardOf(to))
			c.ready = append(c.ready, down.parked...)
			c.dispatchLocked()
		}
		c.mu.Unlock()
		if isOver {
			return
		}
		if warns {
			c.service.Log.Warn(`messages wait for their receivers: see "vatnode saved messages"`, "kind", to.Kind, "err", err)
		}
	}
}
