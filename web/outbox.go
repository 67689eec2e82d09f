package web

import (
	"context"
	"runtime"
	"strconv"
	"sync"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/stop"
)

// An outbox has the messages that the page has still to get. Any goroutine may send, and one calls next.
type outbox struct {
	account *account
	limit   int                     // Limits.UnreadBytes
	end     context.CancelCauseFunc // ends the session if the page is too slow

	mu       sync.Mutex // guards the fields below; session.mu may be held before it
	changed  *sync.Cond
	text     []byte // messages, one after the other
	ends     []int  // where each of them ends
	counted  int    // bytes of text and ends that the account has
	writing  int    // the same for the last result of next
	isClosed bool

	added   int64        // bytes of all messages so far
	results stop.Results // All messages count as results: values for callbacks have been accepted, too.
}

func newOutbox(a *account, limit int, end context.CancelCauseFunc) *outbox {
	o := &outbox{account: a, limit: limit, end: end}
	o.changed = sync.NewCond(&o.mu)
	return o
}

// send adds the message that write appends. After close, it returns false, and does not call write.
func (o *outbox) send(write func([]byte) []byte) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.isClosed {
		return false
	}
	before := len(o.text)
	o.text = write(o.text)
	o.added += int64(len(o.text) - before)
	o.results.Add(len(o.text)-before, true)
	o.ends = append(o.ends, len(o.text))
	memory := outboxMemory(cap(o.text), o.ends)
	o.account.add(memory - o.counted)
	o.counted = memory
	if len(o.text) > o.limit {
		o.end(exc.New(exc.Overloaded, "", "the page is too slow: Limits.UnreadBytes allows "+strconv.Itoa(o.limit)))
	}
	o.changed.Broadcast()
	return true
}

// growLocked makes room for n more bytes in b, if Limits.TotalBytes allows. It is for send's write function, under session.mu.
func (o *outbox) growLocked(b []byte, n int) ([]byte, error) {
	size := grownSize(b, n)
	if size == cap(b) {
		return b, nil
	}
	if memory := outboxMemory(size, o.ends); memory > o.counted {
		if err := o.account.reserveLocked(memory); err != nil {
			return b, err
		}
		defer o.account.free(o.counted) // after the copy
		o.counted = memory
	}
	return append(make([]byte, 0, size), b...), nil
}

// grownSize returns the capacity that b should have for n more bytes.
func grownSize(b []byte, n int) int {
	if len(b)+n <= cap(b) {
		return cap(b)
	}
	return max(len(b)+n, cap(b)+cap(b)/2)
}

// outboxMemory returns the counted bytes of a text with this capacity, and of its ends.
func outboxMemory(capacity int, ends []int) int { return countedSize(capacity + 8*cap(ends)) }

// isLarge reports whether the unsent messages take more memory than any connection may have.
func (o *outbox) isLarge() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.counted+o.writing > exemptBytes
}

// totals describes all messages so far.
func (o *outbox) totals() (bytes int64, results stop.Results) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.added, o.results
}

// close refuses further messages. next still returns the earlier ones.
func (o *outbox) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.isClosed = true
	o.changed.Broadcast()
}

// maxSpare is the size of the largest buffer that a connection keeps for its next messages. Many connections are idle.
const maxSpare = 8 << 10

// countedSize returns how much of a buffer counts for Limits.TotalBytes. Spare buffers are part of a connection's fixed cost.
func countedSize(bytes int) int {
	if bytes <= maxSpare {
		return 0
	}
	return bytes
}

// next waits for messages, and returns them in one text, with the places where they end. After close and the last message, it returns none. text and
// ends are the results of the last call, whose memory next reuses.
func (o *outbox) next(text []byte, ends []int) ([]byte, []int) {
	o.mu.Lock()
	if o.writing > 0 {
		o.account.free(o.writing)
		text, ends, o.writing = nil, nil, 0
	}
	for len(o.ends) == 0 && !o.isClosed {
		o.changed.Wait()
	}
	o.mu.Unlock()
	runtime.Gosched() // More results may be ready: one write for all costs less.
	o.mu.Lock()
	defer o.mu.Unlock()
	ready, at := o.text, o.ends
	o.text, o.ends = text[:0], ends[:0]
	o.writing, o.counted = o.counted, 0
	return ready, at
}
