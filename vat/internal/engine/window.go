package engine

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A Window limits the streaming calls on one reference that have not returned. Their callers do not wait for results, so a caller that
// is faster than the object would reach the limits of the host, and delay all other calls to it.
type Window struct {
	stream Stream               // says to interceptors and to the host which calls belong together
	link   atomic.Pointer[link] // to the host of the reference; nil until that is known

	mu         sync.Mutex // guards what follows
	pace       pace
	bytes      int
	calls      int
	begun      uint32        // how many calls have begun so far; may overflow
	failed     *Call         // the first call that has failed, until WaitStreaming returns its error
	isReported bool          // the program has got an error since the last call began
	changed    chan struct{} // closed when there is room again, or no call is left; nil if nobody waits for that
}

// Window returns the window for the streaming calls on r.
func (r *Ref) Window() *Window {
	if r.window.Load() == nil {
		w := new(Window)
		w.stream.Renew()
		r.window.CompareAndSwap(nil, w)
	}
	w := r.window.Load()
	if host := r.host.Load(); host != nil {
		if l := linkTo(host, r.e.Load().Core.Limits()); w.link.Load() != l {
			w.link.Store(l)
		}
	}
	return w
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
	var failed *Call
	err := w.await(ctx, func() bool {
		failed = w.failed
		return failed != nil || w.calls == 0 || !w.isCapped(l, 0) && w.pace.hasRoom(w.bytes, w.calls, 0)
	})
	return w.report(err, failed)
}

// Begin counts a call with parameters of this size, and returns its number.
func (w *Window) Begin(size int, l session.Limits) (number uint32) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if link := w.link.Load(); link != nil && link != w.pace.link {
		w.pace.moveTo(link)
	}
	w.add(size, 1, l)
	w.pace.begin(size, w.bytes, w.calls, w.isCapped(l, 0))
	w.begun++
	w.isReported = false
	return w.begun
}

// grow adds bytes to the latest call, for one that has joined its batch. It reports false if a call has failed.
func (w *Window) grow(bytes int, l session.Limits) bool {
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
	if w.changed == nil {
		return
	}
	hasRoom := !w.isCapped(l, l.Calls/windowsOfPeer/8) && w.pace.hasRoom(w.bytes, w.calls, max(w.pace.limit/8-w.pace.last, 0))
	if hasRoom || w.calls == 0 || w.failed != nil {
		close(w.changed)
		w.changed = nil
	}
}

// fail records that c has failed. It is called before the results of later calls reach the program.
func (w *Window) fail(c *Call) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.failed == nil {
		w.failed = c
	}
}

// finish waits until all calls have returned. It returns and forgets the error of the first one that failed.
func (w *Window) finish(ctx context.Context) error {
	var failed *Call
	err := w.await(ctx, func() bool {
		if w.calls > 0 {
			return false
		}
		if failed, w.failed = w.failed, nil; failed != nil {
			w.stream.Renew()
		}
		return true
	})
	return w.report(err, failed)
}

// await waits until isReady returns true. It holds mu while it calls isReady.
func (w *Window) await(ctx context.Context, isReady func() bool) error {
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
		select {
		case <-changed:
		case <-ctx.Done():
			return CallerError(ctx)
		}
	}
}

// report returns err, or the error of a failed call, and records that the program gets it. Both may be nil.
func (w *Window) report(err error, failed *Call) error {
	if err == nil && failed == nil {
		return nil
	}
	w.mu.Lock()
	w.isReported = true
	w.mu.Unlock()
	if err != nil {
		return err
	}
	return failed.failure()
}

// Stream sends a streaming call without waiting for its end. It blocks while too many calls are under way. The error may come from an
// earlier call on the reference.
func (c *Call) Stream() error {
	if c.IsOneWay() {
		return c.Post()
	}
	if c.to == nil || c.to.err != nil || c.ctx == nil {
		return c.send(streamed)
	}
	c.to, c.e = c.to.forCall(c.ctx)
	w := c.to.Window()
	if err := w.Await(c.ctx, c.e.Core.Limits()); err != nil {
		return c.explain(err)
	}
	return w.report(c.send(streamed), nil)
}

// followStream makes c, which does not stream, follow the streaming calls that have begun on the reference. If one of them is known to have
// failed, followStream returns the error, once.
func (c *Call) followStream() error {
	w := c.to.window.Load()
	if w == nil || c.mode == streamed || c.mode == posted || c.raw != nil {
		return nil
	}
	w.mu.Lock()
	c.number, c.follows = w.begun, w.calls > 0 && !w.isReported
	w.mu.Unlock()
	return c.streamFailure()
}

// streamFailure returns the error of a streaming call that c has followed, unless the program has got an error since. Old hosts run c in
// spite of such errors.
func (c *Call) streamFailure() error {
	w := c.to.window.Load()
	if w == nil {
		return nil
	}
	w.mu.Lock()
	failed := w.failed
	isNews := failed != nil && !w.isReported && int32(c.number-failed.number) >= 0
	w.mu.Unlock()
	if !isNews {
		return nil
	}
	return w.report(nil, failed)
}

// callContext returns what the host gets of the context of c.
func (c *Call) callContext() (*rpc.CallContext, error) {
	if c.mode == calledBack { // A page may have made the call: see ref.Stream.
		if s, isStreaming := StreamOf(c.ctx, c.local.Method); s != nil {
			return s.CallContextOf(c.ctx, c.local.Method, isStreaming)
		}
	}
	if c.mode == posted {
		caller, err := newCallContext(context.Background(), c.options.metadata)
		return oneWayStream.Mark(caller, true), err
	}
	if f, isForwarded := c.ctx.(Forwarded); isForwarded {
		return f.Caller, nil
	}
	if c.mode != streamed && !c.follows || c.isIntercepted() {
		return newCallContext(c.ctx, c.options.metadata)
	}
	return c.to.Window().stream.CallContextOf(c.ctx, c.local.Method, c.mode == streamed)
}

// WaitStreaming waits until all streaming calls on r have returned, and returns the error of the first one that failed. r may be null.
func (r *Ref) WaitStreaming(ctx context.Context) error {
	if r == nil {
		return ErrNull
	}
	if twin := r.twin.Load(); twin != nil {
		return cmp.Or(r.Window().finish(ctx), twin.WaitStreaming(ctx))
	}
	if r.outbox.Load() != nil {
		r.e.Load().Loop.Flush() // for an open batch
	}
	return r.Window().finish(ctx)
}
