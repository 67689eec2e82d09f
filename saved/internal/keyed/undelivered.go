package keyed

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/route"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// This file shows undelivered messages to operators and tests, and lets them intervene.

// messageMetrics returns the part of Metrics that is about messages.
func (s *Service) messageMetrics(labels prometheus.Labels) []prometheus.Collector {
	opts := func(name, help string) prometheus.GaugeOpts {
		return prometheus.GaugeOpts{Name: "vatwork_objects_" + name, Help: help, ConstLabels: labels}
	}
	failed := opts("failed_messages_total", "Attempts to deliver a message in which the receiver's method has failed.")
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(opts("outbox_messages", "Undelivered messages from the node's durable objects."), func() float64 {
			count, _ := s.courier.measure()
			return float64(count)
		}),
		prometheus.NewGaugeFunc(opts("outbox_oldest_seconds", "Age of the oldest undelivered message, or 0."), func() float64 {
			_, age := s.courier.measure()
			return age.Seconds()
		}),
		prometheus.NewCounterFunc(prometheus.CounterOpts(failed), func() float64 { return float64(s.failedMessages.Load()) }),
	}
}

// measure returns the number of undelivered messages, and the age of the oldest.
func (c *courier) measure() (count int, age time.Duration) {
	now := c.service.clock.Now().UnixNano()
	c.mu.Lock()
	defer c.mu.Unlock()
	for b := range c.backlogs {
		count += b.count
		for _, channel := range b.channels {
			age = max(age, time.Duration(now-channel.Front().Value.(*message).sent))
		}
	}
	return count, age
}

// nextDue is WakeDue for messages: it starts the retries that a test's clock has skipped to, and returns the time of the
// next work. It ignores messages that wait for another store's nodes, which the test may have stopped.
func (c *courier) nextDue() time.Time {
	now, next := c.service.clock.Now(), storage.LastTime
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasDelivered || len(c.unloaded) > 0 && !c.isStopped { // A node that was asked earlier may have a reply to send by now.
		c.hasDelivered, next = false, now
	}
	for b := range c.backlogs {
		for _, p := range b.pairs {
			switch {
			case c.service.Kinds[p.to.Kind] == nil && (p.refusals > 0 || c.outages[p.channel.to] != nil):
			case p.state == pairPaused && p.retryAt.After(now):
				next = earlier(next, p.retryAt)
			default:
				c.resumeLocked(p)
				next = now
			}
		}
	}
	return next
}

// matches reports whether a filter of StuckMessages selects the pair.
func (p *pair) matches(filter route.Address) bool {
	is := func(a route.Address) bool { return a.Kind == filter.Kind && (filter.Key == "" || a.Key == filter.Key) }
	return filter.Kind == "" || is(p.from) || is(p.to)
}

// A stuckPair is a line of StuckMessages that still lacks the name of its method.
type stuckPair struct {
	storeapi.StuckMessage
	outbox *outbox
	body   []byte // nil unless it is cached
}

// StuckMessages implements storeapi.HostServer.
func (s *Service) StuckMessages(ctx context.Context, kind, key string, limit uint32, retry bool) (list []storeapi.StuckMessage, total uint64, slots []uint16, err error) {
	vat.Go(ctx)
	if err := s.admitCaller(ctx); err != nil {
		return nil, 0, nil, err
	}
	if err := s.slots.Err(); err != nil {
		return nil, 0, nil, s.unavailable(err)
	}
	var oldest []stuckPair
	for _, x := range s.slots.Slots() {
		b, err := x.outbox.load(ctx)
		if err != nil {
			return nil, 0, nil, exception.Unread("the messages", err)
		}
		found := b.stuck(route.Address{Kind: kind, Key: key}, retry)
		total, slots, oldest = total+uint64(len(found)), append(slots, uint16(x.number)), append(oldest, found...)
		slices.SortFunc(oldest, func(a, b stuckPair) int { return cmp.Compare(a.Sent, b.Sent) })
		oldest = oldest[:min(len(oldest), int(min(limit, maxStuck)))]
	}
	for _, p := range oldest {
		if p.body == nil {
			p.body, _ = p.outbox.read(ctx, p.SenderKind, p.Number) // An unreadable message is listed without its method.
		}
		var m storeapi.Message
		if ref.Unmarshal(p.body, &m) == nil {
			p.Method = m.Method
		}
		list = append(list, p.StuckMessage)
	}
	return list, total, slots, nil
}

// stuck returns the pairs whose first message is overdue or has failed. If retry is set, it also ends their pauses.
func (b *backlog) stuck(filter route.Address, retry bool) (all []stuckPair) {
	c, now := b.courier, b.courier.service.clock.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range b.pairs {
		if p.state == pairIdle || !p.matches(filter) {
			continue
		}
		first := p.messages[0]
		if p.failures == 0 && now.Sub(storeapi.Time(first.sent)) <= overdueAfter {
			continue
		}
		if retry {
			c.resumeLocked(p)
		}
		m := storeapi.StuckMessage{
			SenderKind: p.from.Kind, Sender: []byte(p.from.Key), Kind: p.to.Kind, Key: []byte(p.to.Key), Number: first.number, Sent: first.sent,
			Queued: uint32(len(p.messages)), Failures: uint32(p.failures), LastError: p.lastError, IsRunning: p.state == pairRunning,
		}
		if down := c.outages[p.channel.to]; down != nil {
			m.LastError = undelivered(0, down.err, true).Failure
		}
		if p.state == pairPaused && p.refusals == 0 {
			m.RetryAt = p.retryAt.UnixNano()
		}
		all = append(all, stuckPair{m, b.outbox, first.body})
	}
	return all
}

// DropMessage implements storeapi.HostServer.
func (s *Service) DropMessage(ctx context.Context, kind, key string, number uint64, andLater bool) (uint32, error) {
	vat.Go(ctx)
	_, x, err := s.slotFor(ctx, kind, key)
	if err != nil {
		return 0, err
	}
	x.outbox.writing.Lock() // Otherwise a new backlog could still read the messages.
	defer x.outbox.writing.Unlock()
	b, err := x.outbox.loadLocked(ctx)
	if err != nil {
		return 0, exception.Unread("the messages", err)
	}
	p, dropped := b.beginningWith(route.Address{Kind: kind, Key: key}, number)
	if len(dropped) == 0 {
		return 0, exception.Failed("message %d is not the next one from %s/%.100s to any receiver: it may have been delivered or dropped", number, kind, key)
	}
	if !andLater {
		dropped = dropped[:1]
	}
	if err := x.outbox.remove(kind, dropped); err != nil {
		b.reload()
		return 0, s.unavailable(err)
	}
	s.Log.Warn("an operator has dropped messages", "from", p.from.String(), "to", p.to.String(), "first", number, "count", len(dropped))
	s.courier.mu.Lock()
	defer s.courier.mu.Unlock()
	if p.state == pairRunning { // Its method may hang, and its batch may have more of the dropped messages.
		p.cancel()
	}
	p.removeLocked(dropped[len(dropped)-1].number)
	s.courier.pruneLocked(p.to)
	return uint32(len(dropped)), nil
}

// beginningWith returns a sender's pair whose first message has a number, and those of its messages that are on disk.
func (b *backlog) beginningWith(from route.Address, number uint64) (*pair, []*message) {
	b.courier.mu.Lock()
	defer b.courier.mu.Unlock()
	for _, p := range b.pairs {
		if p.from == from && p.state != pairIdle && p.messages[0].number == number {
			return p, slices.Clone(p.upTo(b.committed))
		}
	}
	return nil, nil
}
