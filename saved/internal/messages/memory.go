package messages

import (
	"cmp"
	"hash/maphash"
	"slices"
	"time"

	"github.com/vatwork/vatwork/internal/base/syncutil/lock"
	"github.com/vatwork/vatwork/saved/internal/route"
)

// A node's backlogs can be larger than its memory. Then the pairs that have waited longest are evicted, and their outboxes
// take turns at being loaded again. New messages don't wait for that, unless their own pair may have been evicted.

const maxCachedBytes = 64 << 20 // bytes of undelivered messages that a node keeps in memory; beyond: it reads them again for delivery

// IndexBytes bounds the memory of a node's backlogs, besides the cached bodies and the outboxes that are being read. Only
// tests change it.
var IndexBytes = 64 << 20

// Estimates of the memory that a message and a pair take, with their shares of maps and queues.
const (
	messageBytes = 112
	pairBytes    = 800
)

func (p pairKey) bytes() int { return pairBytes + len(p.from.Key) + len(p.to.Key) }

// A summary describes the evicted messages of an outbox, in a fixed amount of memory.
type summary struct {
	count  int
	bytes  int    // that they take when they are loaded
	since  uint64 // Courier.tick at the first eviction
	groups map[groupKey]*group

	seed    maphash.Seed
	senders [2][1 << 10]int32 // a count-min sketch of the messages
	pairs   [1 << 13]uint64   // a Bloom filter
}

func (s *summary) add(p *pair, all []*message) {
	s.count += len(all)
	s.bytes += p.bytes() + len(all)*messageBytes
	for _, m := range all {
		addTo(s.groups, m)
	}
	for _, count := range s.counters(p.from) {
		*count += int32(len(all))
	}
	for _, bit := range s.bits(p.pairKey) {
		s.pairs[bit/64] |= 1 << (bit % 64)
	}
}

func (s *summary) counters(from route.Address) [2]*int32 {
	hash, size := maphash.Comparable(s.seed, from), uint64(len(s.senders[0]))
	return [2]*int32{&s.senders[0][hash%size], &s.senders[1][hash/size%size]}
}

func (s *summary) bits(key pairKey) [3]uint64 {
	hash, size := maphash.Comparable(s.seed, key), uint64(len(s.pairs)*64)
	return [3]uint64{hash % size, hash / size % size, hash / size / size % size}
}

// sentBy returns at least the number of a sender's evicted messages. s may be nil.
func (s *summary) sentBy(from route.Address) int {
	if s == nil {
		return 0
	}
	counts := s.counters(from)
	return int(min(*counts[0], *counts[1]))
}

// mayHave reports false if no message of a pair was evicted.
func (s *summary) mayHave(key pairKey) bool {
	for _, bit := range s.bits(key) {
		if s.pairs[bit/64]&(1<<(bit%64)) == 0 {
			return false
		}
	}
	return s.sentBy(key.from) > 0
}

// undeliveredLocked returns the number of the outbox's messages.
func (o *Outbox) undeliveredLocked() int {
	if o.evicted == nil {
		return o.count
	}
	return o.count + o.evicted.count
}

// clearSummaryLocked forgets the evicted messages, because they were loaded or the slot is lost.
func (o *Outbox) clearSummaryLocked() {
	if o.evicted == nil {
		return
	}
	o.evicted = nil
	o.courier.overflowing--
	for _, ch := range o.channels {
		ch.evicted = false
		o.pruneLocked(ch)
	}
}

// evictLocked frees a quarter of the memory if the backlogs take too much.
func (c *Courier) evictLocked() {
	// Running attempts, pending writes and pinned outboxes can't be evicted. If they are what is left, looking again would
	// take long, and find little.
	c.kept = min(c.kept, c.indexed)
	if c.indexed <= max(c.limit, c.kept+c.limit/8) {
		return
	}
	var all []*pair
	for o := range c.outboxes {
		if !o.isPinned {
			for _, p := range o.pairs {
				all = append(all, p)
			}
		}
	}
	slices.SortFunc(all, func(p, q *pair) int { return cmp.Compare(p.since, q.since) })
	for _, p := range all {
		if c.indexed <= c.limit-c.limit/4 {
			break
		}
		p.evictLocked()
	}
	c.kept = c.indexed
	if c.overflowing > 0 && !c.isRotating && !c.isClosed {
		c.isRotating = true
		c.tasks.Go(c.rotate)
	}
}

// evictLocked evicts the pair's stored messages, except for those of a running attempt.
func (p *pair) evictLocked() {
	var all []*message
	for _, m := range p.messages {
		isRunning := len(p.batch) > 0 && m.number <= p.batch[len(p.batch)-1].number
		if m.state == stored && !isRunning {
			all = append(all, m)
		} else if len(all) > 0 {
			m.isBehind = true
		}
	}
	if len(all) == 0 {
		return
	}
	o, c := p.outbox, p.outbox.courier
	if o.evicted == nil {
		o.evicted = &summary{since: c.nextTick(), groups: map[groupKey]*group{}, seed: maphash.MakeSeed()}
		c.overflowing++
	}
	o.evicted.add(p, all)
	p.channel.evicted = true
	p.removeLocked(all, true)
}

// noteRoomLocked wakes rotate if much memory is free.
func (c *Courier) noteRoomLocked() {
	if c.overflowing > 0 && c.indexed <= c.limit/2 {
		lock.Signal(c.hasRoom)
	}
}

// minTurn is the least time between two loads that have to evict other messages.
const minTurn = 10 * time.Second

// rotate loads the outboxes with evicted messages, until there are none.
func (c *Courier) rotate() {
	for nextTurn := time.Now().Add(minTurn); ; {
		c.mu.Lock()
		if c.overflowing == 0 || c.isClosed {
			c.isRotating = false
			c.mu.Unlock()
			return
		}
		o, fits := c.nextToLoadLocked()
		c.mu.Unlock()
		if began := time.Now(); o != nil && (fits || began.After(nextTurn)) {
			o.loading.Lock()
			err := o.loadIf(c.ctx, func() bool { return o.evicted != nil })
			o.loading.Unlock()
			if !fits {
				nextTurn = time.Now().Add(max(minTurn, 10*time.Since(began)))
			}
			if err == nil {
				continue
			}
		}
		select {
		case <-c.hasRoom:
		case <-time.After(time.Second):
		case <-c.ctx.Done():
		}
	}
}

// nextToLoadLocked returns the outbox whose evicted messages have waited longest, or nil. It leaves out those whose
// receivers are all unreachable. fits is false if loading them would evict others.
func (c *Courier) nextToLoadLocked() (next *Outbox, fits bool) {
	for o := range c.outboxes {
		if o.evicted != nil && (next == nil || o.evicted.since < next.evicted.since) && o.hasReachableEvictedLocked() {
			next = o
		}
	}
	return next, next != nil && c.indexed+next.evicted.bytes <= c.limit-c.limit/8
}

func (o *Outbox) hasReachableEvictedLocked() bool {
	for _, ch := range o.channels {
		if ch.evicted && ch.route.err == nil {
			return true
		}
	}
	return false
}
