package propsactor

import (
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"
)

// A mailbox counts the jobs in a member's protoactor mailbox and in its stash. It sees each message enter and leave, so the order in
// which the mailbox delivers them doesn't matter. A job that equals a queued tick can be taken for it, which only overcounts.
type mailbox struct {
	queue   actor.Mailbox
	jobs    atomic.Int64 // posted, and not yet received
	posting atomic.Int64 // jobs that may have yet to reach queue
	stashed atomic.Int64 // jobs in stash
	isBusy  atomic.Bool  // The actor is handling a job.

	hasTicks atomic.Bool
	mu       sync.Mutex
	ticks    map[any]int // counts the queued ticks by their tickKey

	// Only the actor's goroutine uses these.
	current     kind   // of the message that the actor is handling; notice if there is none
	stash       []kind // mirrors protoactor's
	isReplaying bool   // The next message comes from the stash.
}

// tickKey returns a map key that is the same for a tick and its copies.
func tickKey(msg any) any {
	if same := msg; reflect.ValueOf(msg).Comparable() && msg == same { // A NaN differs from itself.
		return msg
	}
	return reflect.TypeOf(msg)
}

// size returns the number of user messages. protoactor counts one after it has queued it, so its count can be negative.
func (b *mailbox) size() int { return max(b.queue.UserMessageCount(), 0) }

// post counts a message, and queues it. It holds no lock meanwhile, because a mailbox may block, or run the actor.
func (b *mailbox) post(msg any, k kind) {
	content := actor.UnwrapEnvelopeMessage(msg)
	jobs := jobsInBatch(content)
	switch k {
	case job:
		jobs++
	case tick:
		b.addTick(content)
	}
	b.posting.Add(jobs)
	defer b.posting.Add(-jobs)
	b.jobs.Add(jobs)
	b.queue.PostUserMessage(msg)
}

// jobsInBatch counts the jobs that a mailbox queues besides msg itself.
func jobsInBatch(msg any) (n int64) {
	if batch, ok := msg.(actor.MessageBatch); ok {
		for _, each := range batch.GetMessages() {
			n += jobsInBatch(actor.UnwrapEnvelopeMessage(each))
			if IsOfProgram(each) {
				n++
			}
		}
	}
	return n
}

func (b *mailbox) addTick(msg any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ticks == nil {
		b.ticks = map[any]int{}
	}
	b.ticks[tickKey(msg)]++
	b.hasTicks.Store(true)
}

// removeTick reports whether msg is a queued tick, and then no longer counts it.
func (b *mailbox) removeTick(msg any) bool {
	if !b.hasTicks.Load() {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	key := tickKey(msg)
	n := b.ticks[key]
	if n > 1 {
		b.ticks[key]--
	} else {
		delete(b.ticks, key)
	}
	b.hasTicks.Store(len(b.ticks) > 0)
	return n > 0
}

// deliver records that msg leaves the mailbox or the stash, and calls handle. protoactor replays the stash right after the Started
// of a restart, until it is empty or the actor panics.
func (b *mailbox) deliver(msg any, handle func()) {
	isReplay := b.isReplaying
	b.isReplaying = false
	left := &b.jobs
	switch {
	case isReplay:
		last := len(b.stash) - 1
		b.current, b.stash, left = b.stash[last], b.stash[:last], &b.stashed
	case !IsOfProgram(msg):
		b.current = notice
	case b.removeTick(msg):
		b.current = tick
	default:
		b.current = job
	}
	defer func() { b.current = notice }()
	if b.current == job {
		b.isBusy.Store(true)
		defer b.isBusy.Store(false)
		left.Add(-1)
	}
	handle()
	_, isStarted := msg.(*actor.Started)
	b.isReplaying = (isReplay || isStarted) && len(b.stash) > 0
}

// stashCurrent records that the actor stashes msg. In a continuation, that is the message which has called ReenterAfter.
func (b *mailbox) stashCurrent(msg any) {
	k := b.current
	if k == notice && IsOfProgram(msg) {
		k = job
	}
	b.stash = append(b.stash, k)
	if k == job {
		b.stashed.Add(1)
	}
}

// queued returns the number of jobs in the mailbox.
func (b *mailbox) queued() int { return b.limit(b.jobs.Load()) }

// limit corrects a value of b.jobs for those that deliver has missed: a program's own kind of mailbox may drop some, and a pool's
// own actor lacks our middleware.
func (b *mailbox) limit(jobs int64) int {
	posting := b.posting.Load()
	return max(min(int(jobs), int(posting)+b.size()), 0)
}
