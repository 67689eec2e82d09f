package engine

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/goroutine"
	"github.com/vatwork/vatwork/internal/base/syncutil"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/streams"
)

// A task is a function that Start runs, and its context. Its waits block a method only while that waits for the task.
type task struct {
	context.Context                  // given, or one that outlasts the method of given
	given           context.Context  // by the caller of Start
	sentWith        *sendContext     // of given; may be nil
	options         callctx.Options  // of the function's calls
	goroutine       goroutine.Handle // runs the function
	starter         streams.Sender
	err             error         // of the function; set before isDone
	awaited         chan struct{} // closed when isAwaited is set; nil without sentWith

	mu         sync.Mutex // guards what follows
	changed    sync.Cond
	hasSent    bool
	isDone     bool
	isAwaited  bool
	waiting    []goroutine.Handle // in wait
	vat        *Engine            // of the last call that has failed, or nil
	method     *capnp.Method      // of that call
	unreceived *unreceived        // may be nil
}

// taskKey is the context key of the *task.
type taskKey struct{}

func (t *task) Value(key any) any {
	switch key.(type) {
	case taskKey:
		return t
	case behalfKey:
		return &t.starter
	case callctx.Key:
		return &t.options
	}
	return t.Context.Value(key)
}

// Start implements vat.Start.
func Start(ctx context.Context, f func(context.Context) error) (wait func() error) {
	if ctx == nil {
		return func() error { return ErrNilContext }
	}
	outer := callctx.OptionsOf(ctx)
	t := &task{Context: ctx, given: ctx, options: *outer, starter: CurrentSender(), method: &startMethodName}
	t.changed.L, t.options.Sent = &t.mu, func() { t.set(&t.hasSent) }
	go t.run(f, t.outlastMethod())
	t.mu.Lock()
	for !t.hasSent && !t.isDone {
		t.changed.Wait()
	}
	hasSent := t.hasSent
	t.mu.Unlock()
	if hasSent {
		outer.TellSent() // because this Start may run within the function of another Start
	}
	return t.wait
}

// startMethodName stands for a function of Start in a dead letter, if none of its calls has failed.
var startMethodName = capnp.Method{InterfaceName: "vat", MethodName: "Start"}

// outlastMethod keeps the context of t alive when its method returns nil, until the vat closes. The function must call end when it returns.
func (t *task) outlastMethod() (end func()) {
	if t.sentWith = sendContextOf(t.given); t.sentWith == nil || t.given.Err() != nil {
		return func() {}
	}
	own, cancel := context.WithCancelCause(context.WithoutCancel(t.given))
	stopTimer := context.CancelFunc(func() {})
	if deadline, ok := t.given.Deadline(); ok {
		own, stopTimer = context.WithDeadline(own, deadline)
	}
	t.Context, t.awaited = own, make(chan struct{})
	stop := context.AfterFunc(t.given, func() {
		cause := context.Cause(t.given)
		if t.sentWith.mayOutlast(t.given) {
			cause = t.sentWith.outlast(t.given, own.Done(), t.awaited)
		}
		if !isPastDeadline(own) { // Otherwise its timer ends it, with the right error.
			cancel(cause)
		}
	})
	e := t.sentWith.method.e
	unwatch := context.AfterFunc(e.Closed(), func() {
		e.Repeats.Warn("the vat has closed while a function of vat.Start was still running")
		cancel(rpc.ErrClosed)
	})
	return func() {
		stop()
		unwatch()
		cancel(ErrReturned)
		stopTimer()
	}
}

var errStartPanicked = errcode.With(errors.New("the function of vat.Start panicked, or called runtime.Goexit"), errcode.Panicked)

func (t *task) run(f func(context.Context) error, end func()) {
	t.goroutine, t.err = goroutine.Current(), errStartPanicked
	defer t.finish()
	defer end()
	log := slog.Default()
	if e := vatOf(t.given); e != nil {
		log = e.Repeats
	}
	defer syncutil.LogPanic(log, "the function of vat.Start")
	t.err = errcode.Safe(f(t))
}

// noteFailure records that the call c of the function has failed.
func (t *task) noteFailure(c *Call) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.vat, t.method = c.e, c.method
}

// finish is called when the function has returned.
func (t *task) finish() {
	defer t.set(&t.isDone)
	if t.err == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := cmp.Or(t.vat, vatOf(t.given)); e != nil && !t.isAwaited {
		t.unreceived = &unreceived{e: e}
		t.unreceived.add(t.method, t.err, t.sentWith.sender(), t)
	}
}

func (t *task) set(flag *bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !*flag {
		*flag = true
		t.changed.Broadcast()
	}
}

func (t *task) wait() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.isAwaited && t.awaited != nil {
		close(t.awaited)
	}
	t.isAwaited = true
	t.unreceived.end(false)
	for !t.isDone {
		t.waiting = append(t.waiting, goroutine.Current())
		t.changed.Wait()
	}
	t.waiting = nil
	return t.err
}

// waiters returns the goroutines that wait for t.
func (t *task) waiters() []goroutine.Handle {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.waiting
}
