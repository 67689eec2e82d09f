package flow

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A Window limits the streaming calls on one reference that have not returned. Their callers do not wait for results, so a caller that
// is faster than the object would reach the limits of the host, and delay all other calls to it.
type Window struct {
	stream callctx.Stream        // says to interceptors and to the host which calls belong together
	trunk  atomic.Pointer[Trunk] // to the host of the reference; nil until that is known

	mu         sync.Mutex // guards what follows
	pace       pace
	bytes      int
	calls      int
	granted    int           // calls that may be in flight whatever the limits, until none is; see Double
	begun      uint32        // how many calls have begun so far; may overflow
	failed     *Failure      // the first call that has failed, until WaitStreaming returns its error
	isReported bool          // the program has got an error since the last call began
	changed    chan struct{} // closed when there is room again, or no call is left; nil if nobody waits for that
}

// A Failure is a streaming call that has failed.
type Failure struct {
	Number uint32       // from Begin
	Err    func() error // may block
}

// NewWindow returns a window for a new stream.
func NewWindow() *Window {
	w := new(Window)
	w.stream.Renew()
	return w
}

// Stream returns what marks the calls of w.
func (w *Window) Stream() *callctx.Stream { return &w.stream }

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
func (w *Window) add(size, calls int, l session.Limits) {
	share := l.CallBytes / windowsOfPeer
	if more := max(w.bytes+size, share) - max(w.bytes, share); more != 0 {
		beyondShare.Add(int64(more))
	}
	w.bytes += size
	w.calls += calls
}

// isCapped reports whether the limits of the host allow no more calls, with spare ones left over. The caller must hold mu.
func (w *Window) isCapped(l session.Limits, spare int) bool {
	return w.calls+spare >= max(l.Calls/windowsOfPeer, 1) ||
		w.bytes >= l.CallBytes/windowsOfPeer && beyondShare.Load() >= int64(l.CallBytes/2)
}

// Await waits until there is room for a call. It returns an error if ctx ends first, or if a call has failed.
func (w *Window) Await(ctx context.Context, l session.Limits) error {
	return w.AwaitWith(l, until(ctx))
}

// AwaitWith is like Await, but leaves the waiting to await.
func (w *Window) AwaitWith(l session.Limits, await mailbox.Awaiter) error {
	var failed *Failure
	err := w.await(await, func() bool {
		failed = w.failed
		return w.isReadyLocked(l)
	})
	return w.Report(err, failed)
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

// TryAwait is like Await, but reports false instead of waiting.
func (w *Window) TryAwait(l session.Limits) (isReady bool, _ error) {
	w.mu.Lock()
	isReady, failed := w.isReadyLocked(l), w.failed
	w.mu.Unlock()
	return isReady, w.Report(nil, failed)
}

func (w *Window) isReadyLocked(l session.Limits) bool {
	return w.failed != nil || w.calls == 0 || w.calls < w.granted || !w.isCapped(l, 0) && w.pace.hasRoom(w.bytes, w.calls, 0)
}

// Begin counts a call with parameters of this size, and returns its number.
func (w *Window) Begin(size int, l session.Limits) (number uint32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if trunk := w.trunk.Load(); trunk != nil && trunk != w.pace.trunk {
		w.pace.moveTo(trunk)
	}
	w.add(size, 1, l)
	w.pace.begin(size, w.bytes, w.calls, w.isCapped(l, 0))
	w.begun++
	w.isReported = false
	return w.begun
}

// Grow adds bytes to the latest call, for one that has joined its batch. It reports false if a call has failed.
func (w *Window) Grow(bytes int, l session.Limits) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failed != nil {
		return false
	}
	w.add(bytes, 0, l)
	w.pace.begin(w.pace.last+bytes, w.bytes, w.calls, w.isCapped(l, 0))
	w.isReported = false
	return true
}

// End counts the end of a call. Waiting callers go on when an eighth of the window is free, or if a call has failed.
func (w *Window) End(size int, l session.Limits) {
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
	if hasRoom || w.calls == 0 || w.calls < w.granted || w.failed != nil {
		w.wakeLocked()
	}
}

// Fail records that c has failed. It is called before the results of later calls reach the program.
func (w *Window) Fail(c *Failure) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failed == nil {
		w.failed = c
	}
}

// Finish waits until all calls have returned. It returns and forgets the error of the first one that failed.
func (w *Window) Finish(ctx context.Context) error {
	var failed *Failure
	err := w.await(until(ctx), func() bool {
		if w.calls > 0 {
			return false
		}
		if failed, w.failed = w.failed, nil; failed != nil {
			w.stream.Renew()
		}
		return true
	})
	return w.Report(err, failed)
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

// Report returns err, or the error of a failed call, and records that the program gets it. Both may be nil.
func (w *Window) Report(err error, failed *Failure) error {
	if err == nil && failed == nil {
		return nil
	}
	w.mu.Lock()
	w.isReported = true
	w.mu.Unlock()
	if err != nil {
		return err
	}
	return failed.Err()
}

// Follow returns how many calls have begun, and whether another call has to follow some of them.
func (w *Window) Follow() (number uint32, follows bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.begun, w.calls > 0 && !w.isReported
}

// FailureBefore returns the error of one of the calls up to a number, unless the program has got an error since.
func (w *Window) FailureBefore(number uint32) error {
	w.mu.Lock()
	failed := w.failed
	isNews := failed != nil && !w.isReported && int32(number-failed.Number) >= 0
	w.mu.Unlock()
	if !isNews {
		return nil
	}
	return w.Report(nil, failed)
}
