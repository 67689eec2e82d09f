package keyed

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vatwork/vatwork/saved/internal/storage"
)

// scrapeTimeout is how long a scrape reads reminders. The next one goes on with the remaining queues.
const scrapeTimeout = 2 * time.Second

func (s *Service) newOverdueGauge() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "vatwork_objects_reminders_overdue_seconds", ConstLabels: s.metricLabels(),
		Help: "Time since the oldest reminder that is waiting, running or failing was due, or 0.",
	}, func() float64 { return s.longestOverdue().Seconds() })
}

// longestOverdue finds waiting and running reminders in memory. One that is backing off is only on disk, and may have failed at
// another node.
func (s *Service) longestOverdue() time.Duration {
	ctx, cancel := context.WithTimeout(s.running, scrapeTimeout)
	defer cancel()
	now := s.clock.Now()
	oldest := now
	for _, x := range s.slots.Slots() {
		for _, a := range x.alarms {
			oldest = a.oldestTask(oldest)
			if ctx.Err() == nil && s.slots.Err() == nil {
				a.refreshFailing(ctx, oldest)
			}
			if rem := a.failing.oldest.Load(); rem != nil {
				oldest = earlier(oldest, rem.due())
			}
		}
	}
	return now.Sub(oldest)
}

// oldestTask returns when the oldest reminder with a task was due, if that was before limit, and otherwise limit.
func (a *alarm) oldestTask(limit time.Time) time.Time {
	a.slot.service.waking.Lock()
	defer a.slot.service.waking.Unlock()
	for _, o := range a.objects {
		for _, t := range o.tasks {
			if !t.hastens {
				limit = earlier(limit, t.due())
			}
		}
	}
	return limit
}

// A failingCache holds the oldest failed reminder of a queue, so that scrapes read nothing while no reminder fails.
type failingCache struct {
	oldest  atomic.Pointer[reminder] // nil if there is none; its entry may be gone since
	isKnown atomic.Bool              // no older one has failed since the queue was read
}

// note is called when the entry of a reminder has been written.
func (c *failingCache) note(rem reminder) {
	if oldest := c.oldest.Load(); rem.attempts > 0 && (oldest == nil || rem.due().Before(oldest.due())) {
		c.isKnown.Store(false)
	}
}

// refreshFailing brings a.failing up to date, unless it can't have a reminder that was due before limit. After an error, the
// last result stays.
func (a *alarm) refreshFailing(ctx context.Context, limit time.Time) {
	c := &a.failing
	if c.isKnown.Swap(true) {
		rem := c.oldest.Load()
		if rem == nil || !rem.due().Before(limit) {
			return
		}
		if value, err := a.slot.Get(ctx, rem.key()); err != nil || len(value) > 0 && value[0] > 0 {
			return
		}
	}
	var oldest *reminder
	lastRetry := a.queue + string(timeBytes(a.slot.service.clock.Now().Add(maxPause+1)))
	for e, err := range storage.Entries(ctx, a.slot, storage.Selection{Prefix: a.queue, Before: lastRetry, SkipsZeroFrom: a.queue}) {
		if err != nil && !storage.IsDamaged(err) {
			c.isKnown.Store(false)
			return
		}
		if rem := parseReminder(e); rem.attempts > 0 && (oldest == nil || rem.due().Before(oldest.due())) {
			oldest = &rem
		}
	}
	if c.oldest.Swap(oldest) != nil && oldest == nil { // During the read, note may have compared a new failure with the old one.
		c.isKnown.Store(false)
	}
}
