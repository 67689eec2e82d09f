package engine

import "context"

// This file counts the calls in a mailbox. A batch is one entry of its queue, but stands for many.

// batched returns the number of batches in q, and of their messages that wait and that run.
func (q *queue) batched() (batches, waiting, running int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for x := q.head; x != nil; x = x.next {
		if b, isBatch := x.work.(*batch); isBatch {
			batches, waiting = batches+1, waiting+b.waitingLocked()
			b.mu.Lock()
			running += b.running
			b.mu.Unlock()
		}
	}
	return batches, waiting, running
}

// waitingLocked returns how many messages of b have not begun. The caller must hold the mutex of its queue.
func (b *batch) waitingLocked() int {
	if _, isLocal := b.source.(*localBatch); isLocal && b.contexts == nil { // Senders may still add to it.
		mailbox := b.binding.credit.Load()
		mailbox.mu.Lock()
		defer mailbox.mu.Unlock()
	}
	return b.count - int(b.cursor.Load()>>32)
}

// hasWaitingLocked reports whether any call waits. A batch stays in the queue while its last message runs.
func (q *queue) hasWaitingLocked() bool {
	if q.head == nil {
		return false
	}
	b, isBatch := q.head.work.(*batch)
	return !isBatch || q.head.next != nil || b.waitingLocked() > 0
}

// waitingCalls returns how many calls and one-way messages wait.
func (q *queue) waitingCalls() int {
	batches, waiting, _ := q.batched()
	return max(q.length()-batches+waiting, 0)
}

// Batched returns how many more messages the queued batches hold than there are batches.
func (b *binding) Batched() int {
	batches, waiting, running := b.queue.batched()
	return max(waiting+running-batches, 0)
}

// Begun returns how many calls have begun so far.
func (b *binding) Begun() uint32 { return b.begun() }

// LeaveMailbox frees the place that the call of ctx has in its actor's mailbox, until undo is called.
func LeaveMailbox(ctx context.Context) (undo func()) {
	if m := IncomingOf(ctx); m != nil && m.binding != nil && !isStreaming(m.call) {
		a, isActor := m.binding.runner.(hosted)
		if d := m.direct(); isActor && (d == nil || d.caller != nil) {
			return a.host().Exempt()
		}
	}
	return func() {}
}
