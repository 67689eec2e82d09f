package flow

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/core/mailbox"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/streams"
)

// A Window limits the streaming calls on one reference that have not returned. Their callers do not wait for results, so a caller that
// is faster than the object would reach the limits of the host, and delay all other calls to it.
type Window struct {
	Stream streams.Stream                  // has the outcomes of the calls
	marks  atomic.Pointer[rpc.CallContext] // the latest result of Marks
	trunk  atomic.Pointer[Trunk]           // to the host of the reference; nil until that is known

	mu      sync.Mutex // guards what follows
	pace    pace
	bytes   int
	calls   int
	granted int           // calls that may be in flight whatever the limits, until none is; see Double
	begun   uint32        // how many calls have begun so far; may overflow
	changed chan struct{} // closed when there is room again, or no call is left; nil if nobody waits for that
}

// NewWindow returns a window for a new stream.
func NewWindow() *Window {
	w := new(Window)
	w.Stream.Init(rand.Uint32())
	return w
}

// Marks returns the context of an item that has neither a deadline nor metadata. Most items share their link, and so that context.
func (w *Window) Marks(l *streams.Link) *rpc.CallContext {
	c := w.marks.Load()
	if c.StreamLink() != l {
		c = (*rpc.CallContext)(nil).WithLink(l)
		w.marks.Store(c)
	}
	return c
}

// SetTrunk says where the calls go.
func (w *Window) SetTrunk(l *Trunk) {
	if w.trunk.Load() != l {
		w.trunk.Store(l)
	}
}

// windowsOfPeer is the number of full windows that together reach the limits for the calls of one
// peer.
const windowsOfPeer = 16

// beyondShare counts the bytes that all windows of the process have in flight beyond their sixteenth of Limits.CallBytes. A
// fast link with a long round trip needs them. They add up to half of that limit at most, so a host that stalls still takes them.
var beyondShare atomic.Int64

// add changes what is in flight. The caller must hold mu.
func (w *Window) add(size, calls int, l *session.Limits) {
	share := l.CallBytes / windowsOfPeer
	if more := max(w.bytes+size, share) - max(w.bytes, share); more != 0 {
		beyondShare.Add(int64(more))
	}
	w.bytes += size
	w.calls += calls
}

// isCapped reports whether the limits of the host allow no more calls, with spare ones left over. The caller must hold mu.
func (w *Window) isCapped(l *session.Limits, spare int) bool {
	return w.calls+spare >= max(l.Calls/windowsOfPeer, 1) ||
		w.bytes >= l.CallBytes/windowsOfPeer && beyondShare.Load() >= int64(l.CallBytes/2)
}

// Await waits until there is room for a call, or a call has failed. It leaves the waiting to await, and returns its error.
func (w *Window) Await(l *session.Limits, await mailbox.Awaiter) error {
	return w.await(await, func() bool { return w.isReadyLocked(l) })
}

// Progress returns how many calls are in flight, and how many have ended.
func (w *Window) Progress() (calls int, ended uint32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.calls, w.begun - uint32(w.calls)
}

// Double lets a sender in a cycle have twice as many calls in flight. The credit of its lane still bounds them.
func (w *Window) Double() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.granted = 2 * w.calls
	w.wakeLocked()
}

func (w *Window) wakeLocked() {
	if w.changed != nil {
		close(w.changed)
		w.changed = nil
	}
}

// IsReady reports whether Await would return at once.
func (w *Window) IsReady(l *session.Limits) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.isReadyLocked(l)
}

func (w *Window) isReadyLocked(l *session.Limits) bool {
	return w.calls == 0 || w.calls < w.granted || !w.isCapped(l, 0) && w.pace.hasRoom(w.bytes, w.calls, 0) || w.Stream.HasFailed()
}

// Begin counts a call with parameters of this size.
func (w *Window) Begin(size int, l *session.Limits) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if trunk := w.trunk.Load(); trunk != nil && trunk != w.pace.trunk {
		w.pace.moveTo(trunk)
	}
	w.add(size, 1, l)
	w.pace.begin(size, w.bytes, w.calls, w.isCapped(l, 0))
	w.begun++
}

// Grow adds bytes to the latest call, for one that has joined its batch.
func (w *Window) Grow(bytes int, l *session.Limits) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.add(bytes, 0, l)
	w.pace.begin(w.pace.last+bytes, w.bytes, w.calls, w.isCapped(l, 0))
}

// End counts the end of a call. Waiting callers go on when an eighth of the window is free, or if a call has failed.
func (w *Window) End(size int, l *session.Limits) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.add(-size, -1, l)
	w.pace.end()
	if w.calls == 0 {
		w.granted = 0
	}
	if w.changed == nil {
		return
	}
	hasRoom := !w.isCapped(l, l.Calls/windowsOfPeer/8) && w.pace.hasRoom(w.bytes, w.calls, max(w.pace.limit/8-w.pace.last, 0))
	if hasRoom || w.calls == 0 || w.calls < w.granted || w.Stream.HasFailed() {
		w.wakeLocked()
	}
}

// Drain waits until all calls have returned, or ctx ends.
func (w *Window) Drain(ctx context.Context) error {
	return w.await(until(ctx), func() bool { return w.calls == 0 })
}

// await waits until isReady returns true. It holds mu while it calls isReady.
func (w *Window) await(await mailbox.Awaiter, isReady func() bool) error {
	for {
		w.mu.Lock()
		if isReady() {
			w.mu.Unlock()
			return nil
		}
		if w.changed == nil {
			w.changed = make(chan struct{})
		}
		changed := w.changed
		w.mu.Unlock()
		if err := await(changed); err != nil {
			return err
		}
	}
}

// until returns an Awaiter that gives up when ctx ends.
func until(ctx context.Context) mailbox.Awaiter {
	return func(ready <-chan struct{}) error {
		select {
		case <-ready:
			return nil
		case <-ctx.Done():
			return fault.CallerError(ctx)
		}
	}
}
