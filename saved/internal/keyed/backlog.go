package keyed

import (
	"cmp"
	"container/list"
	"context"
	"maps"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/internal/route"
)

// A backlog is the in-memory index of an outbox: all undelivered messages, including those whose writes are pending. It is
// discarded when a write fails or the slot is lost. The courier's mutex guards it, its pairs and their messages.
type backlog struct {
	outbox  *outbox
	courier *courier
	ctx     context.Context // canceled when the backlog is discarded
	discard context.CancelFunc

	pairs     map[pairKey]*pair
	channels  map[channelKey]*list.List // of *message, by number
	count     int
	committed uint64 // Messages up to this number are on disk.
}

// A shard is the objects of one kind in one slot.
type shard struct {
	kind string
	slot int
}

func shardOf(a route.Address) shard {
	return shard{a.Kind, storeapi.SlotOf(storeapi.KeyID(a.Kind, a.Key))}
}

// A channelKey identifies a channel within an outbox. A channel is all messages from one shard to another, and is the unit
// of deduplication: see inbox.
type channelKey struct {
	senderKind string
	to         shard
}

type pairKey struct{ from, to route.Address }

// A pair queues the messages from one object to another. It is the unit of order and of retries.
type pair struct {
	pairKey
	backlog  *backlog
	channel  channelKey
	messages []*message

	state   pairState
	cancel  context.CancelFunc // while running
	retry   *time.Timer        // while paused
	retryAt time.Time

	// These describe the attempts to deliver the first message.
	failures  int // of its method
	refusals  int // attempts since the last failure that the runtime could not complete
	lastError string
}

type pairState int

const (
	pairIdle    pairState = iota // None of its messages is on disk.
	pairDue                      // It is in its receiver's queue.
	pairRunning                  // An attempt is in flight.
	pairPaused                   // It waits for a retry.
)

type message struct {
	number uint64
	sent   int64
	size   int
	body   []byte        // nil unless it is cached
	place  *list.Element // in its channel
}

const maxCachedMessages = 64 << 20 // bytes of undelivered messages that a node keeps in memory; beyond: it reads them again for delivery

func newBacklog(o *outbox) *backlog {
	b := &backlog{outbox: o, courier: o.slot.service.courier, pairs: map[pairKey]*pair{}, channels: map[channelKey]*list.List{}}
	b.ctx, b.discard = context.WithCancel(o.slot.Lost)
	context.AfterFunc(b.ctx, b.clear)
	return b
}

// add appends a message, and returns its pair. It is not delivered before open or commit.
func (b *backlog) add(from route.Address, number uint64, out outgoing) *pair {
	c, key := b.courier, pairKey{from, out.to}
	c.mu.Lock()
	defer c.mu.Unlock()
	p := b.pairs[key]
	if p == nil {
		p = &pair{pairKey: key, backlog: b, channel: channelKey{from.Kind, shardOf(out.to)}}
		b.pairs[key] = p
	}
	if b.ctx.Err() != nil { // clear may have run already.
		return p
	}
	if b.channels[p.channel] == nil {
		b.channels[p.channel] = list.New()
	}
	m := &message{number: number, sent: out.sent, size: len(out.body)}
	if c.cached+m.size <= maxCachedMessages {
		m.body = out.body
		c.cached += m.size
	}
	m.place = b.channels[p.channel].PushBack(m)
	p.messages = append(p.messages, m)
	b.count++
	return p
}

// open starts to deliver the messages that were read from the disk, oldest first. last is at least their highest number.
func (b *backlog) open(last uint64) {
	c := b.courier
	c.mu.Lock()
	defer c.mu.Unlock()
	if b.ctx.Err() != nil {
		return
	}
	c.backlogs[b], b.committed = true, last
	byAge := func(p, q *pair) int { return cmp.Compare(p.messages[0].number, q.messages[0].number) }
	for _, p := range slices.SortedFunc(maps.Values(b.pairs), byAge) {
		c.scheduleLocked(p)
	}
}

// commit starts to deliver the messages of a write, which belong to the given pairs.
func (b *backlog) commit(last uint64, pairs []*pair) {
	b.courier.mu.Lock()
	defer b.courier.mu.Unlock()
	b.committed = last
	for _, p := range pairs {
		b.courier.scheduleLocked(p)
	}
}

// reload discards the backlog because it may differ from the disk, and has the courier load the next one.
func (b *backlog) reload() {
	if b.ctx.Err() == nil {
		b.discard()
		b.courier.loadSoon(b.outbox)
	}
}

// clear takes a discarded backlog's messages from the courier.
func (b *backlog) clear() {
	c := b.courier
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.backlogs, b)
	receivers := map[route.Address]bool{}
	for _, p := range b.pairs {
		p.removeLocked(math.MaxUint64)
		receivers[p.to] = true
	}
	for to := range receivers {
		c.pruneLocked(to)
	}
}

// upTo returns the pair's messages up to a number.
func (p *pair) upTo(last uint64) []*message {
	n := sort.Search(len(p.messages), func(i int) bool { return p.messages[i].number > last })
	return p.messages[:n]
}

// removeLocked takes the messages up to a number out of the backlog, and returns them. The next message gets a fresh start.
func (p *pair) removeLocked(last uint64) []*message {
	b, removed := p.backlog, slices.Clone(p.upTo(last))
	if len(removed) == 0 {
		return nil
	}
	for _, m := range removed {
		b.channels[p.channel].Remove(m.place)
		b.courier.cached -= len(m.body)
	}
	clear(p.messages[:len(removed)])
	p.messages = p.messages[len(removed):]
	b.count -= len(removed)
	if len(p.messages) == 0 {
		delete(b.pairs, p.pairKey)
	}
	if b.channels[p.channel].Len() == 0 {
		delete(b.channels, p.channel)
	}
	p.failures, p.refusals, p.lastError = 0, 0, ""
	b.courier.resumeLocked(p)
	return removed
}

// Bounds of one attempt.
const (
	batchMessages = 128
	batchBytes    = 128 << 10
)

// batchLocked returns the messages for the pair's next attempt. Those that are not cached lack their bodies.
func (p *pair) batchLocked() (batch []storeapi.Envelope) {
	size := 0
	for _, m := range p.upTo(p.backlog.committed) {
		e := storeapi.Envelope{Number: m.number, Message: m.body}
		if previous := m.place.Prev(); previous != nil {
			e.Previous = previous.Value.(*message).number
		}
		batch, size = append(batch, e), size+m.size
		if len(batch) == batchMessages || size >= batchBytes || p.lastError != "" { // A retry would probably waste the others.
			break
		}
	}
	return batch
}
