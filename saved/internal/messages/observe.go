package messages

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// This file tells metrics and tests about undelivered messages.

// Metrics returns the metrics of the node's messages.
func (c *Courier) Metrics(labels prometheus.Labels) []prometheus.Collector {
	opts := func(name, help string) prometheus.GaugeOpts {
		return prometheus.GaugeOpts{Name: "vatwork_objects_" + name, Help: help, ConstLabels: labels}
	}
	failed := opts("failed_messages_total", "Attempts to deliver a message in which the receiver's method has failed.")
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(opts("outbox_messages", "Undelivered messages from the node's durable objects."), func() float64 {
			count, _ := c.measure()
			return count
		}),
		prometheus.NewGaugeFunc(opts("outbox_oldest_seconds", "Age of the oldest undelivered message, or 0."), func() float64 {
			_, age := c.measure()
			return age
		}),
		prometheus.NewCounterFunc(prometheus.CounterOpts(failed), func() float64 { return float64(c.failed.Load()) }),
	}
}

// scrapePatience is how long a scrape waits for outboxes that the node has just taken.
const scrapePatience = 3 * time.Second

// measure returns the number of undelivered messages, and the age of the oldest in seconds. Both are NaN while unknown.
func (c *Courier) measure() (count, age float64) {
	ctx, cancel := context.WithTimeout(c.ctx, scrapePatience)
	defer cancel()
	if !c.unloaded.AwaitIdle(ctx) {
		return math.NaN(), math.NaN()
	}
	now := c.Clock.Now().UnixNano()
	oldest := now
	c.mu.Lock()
	defer c.mu.Unlock()
	for o := range c.outboxes {
		count += float64(o.undeliveredLocked())
		for _, p := range o.pairs {
			if len(p.messages) > 0 {
				oldest = min(oldest, p.messages[0].sent)
			}
		}
		if o.evicted != nil {
			for _, g := range o.evicted.groups {
				oldest = min(oldest, g.Oldest)
			}
		}
	}
	return count, time.Duration(now - oldest).Seconds()
}

// NextDue is clock.Service.WakeDue for messages: it starts the retries that a test's clock has skipped to, and returns the
// time of the next work. It ignores messages that wait for another store's nodes, which the test may have stopped, and those
// that wait for room while nothing is delivered.
func (c *Courier) NextDue() time.Time {
	now, next := c.Clock.Now(), storage.LastTime
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isStopped {
		return next
	}
	if _, fits := c.nextToLoadLocked(); fits || c.hasDelivered { // A node that was asked earlier may have a reply to send by now.
		c.hasDelivered, next = false, now
	}
	for o := range c.outboxes {
		if o.isStale || o.isPinned || !o.isLoaded.Load() {
			next = now
		}
		for _, p := range o.pairs {
			s := p.setback
			isWaitingForRoom := p.state == paused && s.LacksRoom
			switch {
			case p.state == idle && p.messages[0].isBehind:
			case isWaitingForRoom && s.deliveries == c.Clock.Deliveries():
			case c.Kinds[p.to.Kind] == nil && (p.channel.route.err != nil || s != nil && s.refusals > 0 && !s.LacksRoom):
			case p.state == paused && !isWaitingForRoom && s.retryAt.After(now):
				if s.retryAt.Before(next) {
					next = s.retryAt
				}
			default:
				if next = now; p.state == paused {
					c.resumeLocked(p)
				}
			}
		}
	}
	return next
}

// Failing returns the first message of each pair in memory, if its method has failed, or another error has made it overdue.
func (c *Courier) Failing() (all []machine.Failure) {
	now := c.Clock.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	for o := range c.outboxes {
		for _, p := range o.pairs {
			if len(p.messages) == 0 || p.lastError() == "" {
				continue
			}
			first, failures := p.messages[0], cmp.Or(p.setback, &setback{}).failures
			if failures > 0 || now.Sub(storeapi.Time(first.sent)) > overdueAfter {
				all = append(all, machine.Failure{
					Kind: fmt.Sprintf("message %s to the kind %s", first.method.Value(), p.to.Kind),
					Name: fmt.Sprintf("from %s to %s", p.from, p.to), Attempts: failures, Err: p.lastError(),
				})
			}
		}
	}
	return all
}
