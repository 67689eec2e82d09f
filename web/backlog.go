package web

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/capability"
)

const (
	backlogPatience = time.Second          // how long a stop waits for a page to take the next message of its backlog; beyond: the rest is dropped, and Close reports it
	backlogPoll     = 5 * time.Millisecond // the time between two checks of a backlog
)

// sendBacklog runs before a stop closes the session. It waits until the page has received the one-way messages that its objects have
// accepted so far, has stalled, or has left. It doesn't wait for later messages, which may never end.
//
// Writing them is not enough: socket buffers hold megabytes, which are lost if the page answers on a closed connection. Their answers
// aren't needed, though, and may take much longer. So a ping follows the last message.
func (s *session) sendBacklog(c *pageConn, left <-chan struct{}) {
	s.mu.Lock()
	all := slices.Collect(maps.Keys(s.callbacks))
	s.mu.Unlock()
	for _, x := range all {
		n := x.backlog.Len() // first, so that a message that begins meanwhile isn't missed
		x.last.Store(x.begun.Load() + int64(n))
	}
	begun := func() (n int64) {
		for _, x := range all {
			n += min(x.begun.Load(), x.last.Load())
		}
		return n
	}
	// When a later message has begun, the last one is in the outbox.
	isQueued := func(x *callback) bool { return x.begun.Load() <= x.last.Load() && x.backlog.Len() > 0 }
	if !awaitPage(left, begun, func() bool { return !slices.ContainsFunc(all, isQueued) }) {
		select {
		case <-left:
		default:
			for _, x := range all {
				if isQueued(x) {
					x.backlog.CountDropped(x.backlog.Len())
				}
			}
		}
		return
	}

	isAnswered := func() bool {
		return !slices.ContainsFunc(all, func(x *callback) bool { return x.awaited.Load() > 0 })
	}
	if isAnswered() {
		return
	}
	var end atomic.Int64 // of the last message, in the connection's bytes
	end.Store(math.MaxInt64)
	s.outbox.afterWrite(func() {
		end.Store(c.sent.Load())
		c.ping()
	})
	answers := func() (n int64) { // A full socket accepts bytes only in large steps, but the page's answers keep arriving.
		for _, x := range all {
			n += x.answers.Load()
		}
		return n
	}
	awaitPage(left, answers, func() bool { return c.gotten.Load() >= end.Load() || isAnswered() })
}

// countsAsDelivered reports whether err only means that a stop, of this node or the sender's, has given up on the answer to a one-way
// message that was sent. number is its place in x.begun.
func (x *callback) countsAsDelivered(ctx context.Context, number int64, err error) bool {
	if context.Cause(ctx) != capability.ErrPageStalled {
		return err == errLost && number <= x.last.Load()
	}
	written := make(chan struct{}) // The message stays in the mailbox until then, which bounds the outbox.
	x.s.outbox.afterWrite(func() { close(written) })
	<-written
	return true
}

// awaitPage polls isDone, and reports whether it became true. It gives up if the page leaves, or progress stays the same for backlogPatience.
func awaitPage(left <-chan struct{}, progress func() int64, isDone func() bool) bool {
	for before, progressAt := progress(), time.Now(); !isDone(); {
		if now := progress(); now != before {
			before, progressAt = now, time.Now()
		} else if time.Since(progressAt) >= backlogPatience {
			return false
		}
		select {
		case <-left:
			return false
		case <-time.After(backlogPoll):
		}
	}
	return true
}
