package keyed

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/node/dashboard/insightapi"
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
			a.eachTask(func(rem reminder) { oldest = earlier(oldest, rem.due()) })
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

// eachTask calls f for the reminders that are waiting or running. f must not block.
func (a *alarm) eachTask(f func(reminder)) {
	a.slot.service.waking.Lock()
	defer a.slot.service.waking.Unlock()
	for _, o := range a.objects {
		for _, t := range o.tasks {
			if !t.hastens {
				f(t.reminder)
			}
		}
	}
}

// A lateReminder is a reminder and its queue.
type lateReminder struct {
	reminder
	alarm *alarm
}

// lateReminders are the oldest of the reminders that were due before a time, oldest first.
type lateReminders struct {
	list   []lateReminder
	before time.Time // moves back once the list is full
}

func (l *lateReminders) add(a *alarm, rem reminder) {
	if !rem.due().Before(l.before) || slices.ContainsFunc(l.list, func(o lateReminder) bool { return o.id == rem.id && o.name == rem.name }) {
		return
	}
	at, _ := slices.BinarySearchFunc(l.list, rem.due(), func(o lateReminder, due time.Time) int { return o.due().Compare(due) })
	l.list = slices.Insert(l.list, at, lateReminder{rem, a})
	if len(l.list) >= insightapi.MaxStuck {
		l.list = l.list[:insightapi.MaxStuck]
		l.before = l.list[len(l.list)-1].due()
	}
}

// overdueReminders returns the oldest reminders that longestOverdue sees. Of those that are backing off, that is one per queue.
func (s *Service) overdueReminders() (all []insightapi.StuckWork, isComplete bool) {
	ctx, cancel := context.WithTimeout(s.running, scrapeTimeout)
	defer cancel()
	mayRead := func() bool { return ctx.Err() == nil && s.slots.Err() == nil }
	now := s.clock.Now()
	late := lateReminders{before: now.Add(-overdueAfter)}
	for _, x := range s.slots.Slots() {
		for _, a := range x.alarms {
			a.eachTask(func(rem reminder) { late.add(a, rem) })
			if mayRead() {
				a.refreshFailing(ctx, late.before)
			}
			if rem := a.failing.oldest.Load(); rem != nil {
				late.add(a, *rem)
			}
		}
	}
	for _, rem := range late.list {
		name := storeapi.ObjectName(rem.id)
		if mayRead() {
			if o, _ := storage.GetObject(ctx, rem.alarm.slot, rem.id); o != nil && o.Kind != "" {
				name = o.Kind + "/" + o.Key
			}
		}
		all = append(all, insightapi.StuckWork{
			Object: []byte(name), Name: []byte(rem.name), Since: rem.due().UnixNano(), Age: int64(now.Sub(rem.due())),
			IsRunning: rem.alarm.isRunning(rem.reminder), Failures: uint32(rem.attempts), LastError: s.failures.last(rem.reminder),
		})
	}
	return all, mayRead()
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
