package propsactor

import (
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"
)

// A mailbox tells how much work is left in a member's protoactor mailbox: see Member.isWork.
//
// Counting the messages that the actor receives wouldn't do, because the program's middleware comes before ours, and may filter them.
// So the size comes from protoactor. The messages that are left are the latest ones, and we record which of those are no work. In a
// priority mailbox that has both kinds, the result is an estimate.
type mailbox struct {
	queue   actor.Mailbox
	posted  atomic.Int64 // the number of the latest message
	posting atomic.Int64 // messages that are no work, and may have yet to reach queue

	mu     sync.Mutex
	others []int64 // the numbers of the latest messages that are no work; at most twice the mailbox's size, plus 2*spareNumbers
}

// spareNumbers is how many numbers a mailbox keeps beyond its size, for messages that concurrent senders are still posting.
const spareNumbers = 32

// mailboxField is the index of the private field in which an ActorProcess has its mailbox, or nil.
var mailboxField = func() []int {
	for f := range reflect.TypeFor[actor.ActorProcess]().Fields() {
		if f.Type == reflect.TypeFor[actor.Mailbox]() {
			return f.Index
		}
	}
	return nil
}()

func mailboxOf(process *actor.ActorProcess) actor.Mailbox {
	return *(*actor.Mailbox)(reflect.ValueOf(process).Elem().FieldByIndex(mailboxField).Addr().UnsafePointer())
}

// size returns the number of user messages. protoactor counts one after it has queued it, so its count can be negative.
func (b *mailbox) size() int { return max(b.queue.UserMessageCount(), 0) }

// post numbers a message, and queues it. It holds no lock meanwhile, because a mailbox may block, or run the actor.
func (b *mailbox) post(msg any, isWork bool) {
	n := 1
	if batch, ok := actor.UnwrapEnvelopeMessage(msg).(actor.MessageBatch); ok { // The mailbox also queues each of its messages.
		n += len(batch.GetMessages())
	}
	if isWork {
		b.posted.Add(int64(n))
	} else {
		b.noteOthers(n)
		defer b.posting.Add(int64(-n))
	}
	b.queue.PostUserMessage(msg)
}

// noteOthers numbers n messages that are no work.
func (b *mailbox) noteOthers(n int) {
	keep := b.size() + spareNumbers
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.others) > 2*keep {
		b.others = slices.Clone(b.others[len(b.others)-keep:])
	}
	b.posting.Add(int64(n))
	for range n {
		b.others = append(b.others, b.posted.Add(1))
	}
}

// isCurrentWork reports whether the message that has left the mailbox last is work.
func (b *mailbox) isCurrentWork() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, isOther := slices.BinarySearch(b.others, b.posted.Load()-int64(b.size()))
	return !isOther
}

// work returns how many of the queued messages are work. withCurrent includes the message that has left the mailbox last. A tick that
// is being posted counts as queued: otherwise it could hide the oldest job.
func (b *mailbox) work(withCurrent bool) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := b.posting.Load() + int64(b.size())
	if withCurrent {
		n++
	}
	posted := b.posted.Load()
	n = min(n, posted)
	first, _ := slices.BinarySearch(b.others, posted-n+1)
	return int(n) - len(b.others[first:])
}
