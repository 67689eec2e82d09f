package web

import (
	"context"
	"runtime"
	"strconv"
	"sync"

	"capnproto.org/go/capnp/v3/exc"
)

// An outbox has the messages that the page has still to get. Any goroutine may send, and one calls next.
type outbox struct {
	limit int                     // Limits.UnreadBytes
	end   context.CancelCauseFunc // ends the session if the page is too slow

	mu       sync.Mutex // guards the fields below; session.mu may be held before it
	changed  *sync.Cond
	text     []byte // messages, one after the other
	ends     []int  // where each of them ends
	isClosed bool
}

func newOutbox(limit int, end context.CancelCauseFunc) *outbox {
	o := &outbox{limit: limit, end: end}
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
	o.text = write(o.text)
	o.ends = append(o.ends, len(o.text))
	if len(o.text) > o.limit {
		o.end(exc.New(exc.Overloaded, "", "the page is too slow: Limits.UnreadBytes allows "+strconv.Itoa(o.limit)))
	}
	o.changed.Broadcast()
	return true
}

// close refuses further messages. next still returns the earlier ones.
func (o *outbox) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.isClosed = true
	o.changed.Broadcast()
}

// maxSpare is how much memory a connection keeps for its next messages. Many connections are idle.
const maxSpare = 64 << 10

// next waits for messages, and returns them in one text, with the places where they end. After close and the last message, it returns none. text and
// ends are the results of the last call, whose memory next reuses.
func (o *outbox) next(text []byte, ends []int) ([]byte, []int) {
	if cap(text) > maxSpare {
		text = nil
	}
	o.mu.Lock()
	for len(o.ends) == 0 && !o.isClosed {
		o.changed.Wait()
	}
	o.mu.Unlock()
	runtime.Gosched() // More results may be ready: one write for all costs less.
	o.mu.Lock()
	defer o.mu.Unlock()
	ready, at := o.text, o.ends
	o.text, o.ends = text[:0], ends[:0]
	return ready, at
}
